#!/bin/sh
# Runs the Azure SDKs' own tests against the embedded emulators. See README.md.
cd "$(dirname "$0")/../.." && exec go run ./testenv/conformance "$@"
