#!/usr/bin/env bash
# Checks for known vulnerabilities in reachable code, using vuln.go.dev or a mirror:
#
#   VULNDB=file:///path/to/a/copy scripts/vulnerabilities.sh
set -uo pipefail
cd "$(dirname "$0")/.."
errors=$(mktemp)
trap 'rm -f "$errors"' EXIT
code=0
go run golang.org/x/vuln/cmd/govulncheck@v1.9.0 ${VULNDB:+-db "$VULNDB"} ./... 2> >(tee "$errors" >&2) || code=$?
wait
if grep -q 'fetching vulnerabilities' "$errors"; then
	echo "vulnerabilities: NOTHING WAS CHECKED: cannot reach ${VULNDB:-https://vuln.go.dev}." >&2
	echo "vulnerabilities: check network access, or set VULNDB to a mirror. The test workflow also runs this check." >&2
fi
exit "$code"
