#!/usr/bin/env bash
# Builds the site into bin/site/html, in a virtual environment with the hash-pinned packages from
# site/requirements.txt. Warnings, broken links and third-party resources fail the build.
#
#   SITE_CACHE=folder scripts/site.sh    package cache
set -euo pipefail
cd "$(dirname "$0")/.."
cache=${SITE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/orderworker/site}

if ! python3 -c 'import sys, venv, ensurepip; sys.exit(sys.version_info < (3, 10))' 2>/dev/null; then
	echo "site: needs Python 3.10 or newer with the venv and ensurepip modules" >&2
	exit 1
fi
if ! cmp -s site/requirements.txt "$cache/installed"; then
	rm -rf "$cache"
	python3 -m venv "$cache"
	"$cache/bin/pip" install -q --disable-pip-version-check --require-hashes --no-deps --only-binary :all: -r site/requirements.txt
	cp site/requirements.txt "$cache/installed"
fi

rm -rf bin/site
python3 site/pages.py bin/site/pages
cp site/zensical.toml bin/site/
"$cache/bin/zensical" build --strict --clean --config-file bin/site/zensical.toml

# External links are allowed. External scripts, styles, images and fonts are not.
if grep -rnoE --include='*.html' '<(script|img|iframe|source)[^>]* src="?(https?:)?//[^" >]*|<link[^>]* rel="?(stylesheet|preconnect|icon)"?[^>]* href="?(https?:)?//[^" >]*' bin/site/html ||
	grep -rnoE --include='*.css' '(url\(|@import )["'\'']?(https?:)?//[^)]*' bin/site/html; then
	echo "site: the resources above would load from another origin" >&2
	exit 1
fi
echo "site: $(find bin/site/html -name '*.html' | wc -l) pages; to read them: python3 -m http.server --directory bin/site/html"
