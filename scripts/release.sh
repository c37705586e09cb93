#!/usr/bin/env bash
# Builds reproducible release archives into dist/, with checksums and the release notes. The release
# workflow signs and publishes them.
#
#   VERSION=v0.1.0 scripts/release.sh              a release: requires a clean checkout of that tag
#   VERSION=v0.1.0 scripts/release.sh --dry-run    needs no tag; the default is the changelog's first
#   PLATFORMS=linux/amd64 scripts/release.sh       selected platforms, including the host's
set -euo pipefail
cd "$(dirname "$0")/.."

version=${VERSION:-}
if [ -z "$version" ]; then
	version=$(awk '/^## / { print $2; exit }' CHANGELOG.md)-rc.0
fi
notes=$(scripts/release-notes.sh "$version")

if [ -n "${VERSION:-}" ] && [ "${1:-}" != --dry-run ]; then
	[ "$(git describe --tags --exact-match --match "$version")" = "$version" ] && [ -z "$(git status --porcelain)" ] ||
		{ echo "release: HEAD is not tagged $version, or the working tree has changes" >&2; exit 1; }
fi

rm -rf dist
mkdir dist
printf '%s\n' "$notes" >dist/CHANGES.md

epoch=$(git log -1 --format=%ct)
for platform in ${PLATFORMS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64}; do
	os=${platform%/*} arch=${platform#*/}
	name=orderworker_${version}_${os}_$arch
	mkdir "dist/$name"
	CGO_ENABLED=0 GOOS=$os GOARCH=$arch go build -buildvcs=true -trimpath -ldflags "-s -w -X main.version=$version" -o "dist/$name/" ./cmd/...
	git ls-files -z LICENSE THIRD-PARTY-NOTICES README.md CHANGELOG.md .github/CONTRIBUTING.md .github/SECURITY.md docs ':!docs/examples' |
		tar --null -T - -cf - | tar -C "dist/$name" -xf -
	# Fix the owner, order and time, so the archive is reproducible.
	tar --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$epoch" -C dist -cf - "$name" | gzip -n >"dist/$name.tar.gz"
	rm -r "dist/$name"
done
(cd dist && sha256sum ./*.tar.gz >SHA256SUMS)

# The host's archive must report this release and run the demo without the checkout.
host=orderworker_${version}_$(go env GOHOSTOS)_$(go env GOHOSTARCH)
unpacked=$(mktemp -d)
trap 'rm -rf "$unpacked"' EXIT
tar -xzf "dist/$host.tar.gz" -C "$unpacked" --strip-components=1
(cd "$unpacked" && ./orderworker capacity --rate 100 --prices docs/prices.json && ./devenv demo) | tail -n 1
reported=$("$unpacked/orderworker" version)
case $reported in
"orderworker $version commit $(git rev-parse HEAD) of "*) echo "release: $reported" ;;
*) echo "release: version '$reported' lacks the commit; build in a clone, not a linked worktree" >&2; exit 1 ;;
esac
(cd dist && sha256sum --check --quiet SHA256SUMS && ls -l)
