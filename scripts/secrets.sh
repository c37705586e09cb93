#!/usr/bin/env bash
# Scans the history and uncommitted changes for secrets with gitleaks, and prints findings redacted.
# It first checks that .gitleaks.toml detects random keys and allows the emulator's published key.
set -euo pipefail
cd "$(dirname "$0")/.."
if [ "$(git rev-parse --is-shallow-repository)" = true ]; then
	echo "secrets: this is a shallow clone; run git fetch --unshallow" >&2
	exit 1
fi

bin=$(mktemp -d)
trap 'rm -rf "$bin"' EXIT
# The checksum database verifies the pinned version.
GOBIN=$bin go install github.com/zricethezav/gitleaks/v8@v8.30.1 ||
	{ echo "secrets: cannot build gitleaks; check access to the Go module proxy" >&2; exit 1; }
leaks() { "$bin/gitleaks" "$@" --config .gitleaks.toml --no-banner --no-color --redact --log-level error; }

random() { head -c "$1" /dev/urandom | base64 -w0; }
for made_up in "Endpoint=sb://shop.servicebus.windows.net/;SharedAccessKeyName=k;SharedAccessKey=$(random 32)" "key: $(random 64)"; do
	if leaks stdin <<<"$made_up"; then
		echo "secrets: a test key was not detected; check .gitleaks.toml" >&2
		exit 1
	fi
done
leaks stdin <<<"COSMOS_KEY=$(sed -n 's/.*DefaultKey = "\(.*\)"/\1/p' testenv/cosmosdb/account.go)"

leaks git --verbose .
git diff HEAD | leaks stdin --verbose
echo "secrets: none in $(git rev-list --count HEAD) commits"
