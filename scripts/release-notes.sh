#!/usr/bin/env bash
# Prints the notes of a release: its section of CHANGELOG.md, in the form that GitHub renders. A
# release candidate has the section of its release.
#
#   scripts/release-notes.sh v0.1.0-rc.1 [CHANGELOG]
set -euo pipefail
root=$(dirname "$0")/..
version=${1:-} changelog=${2:-$root/CHANGELOG.md}

# GitHub refuses a release whose notes have more characters.
limit=125000

fail() { echo "release: $*" >&2; exit 1; }

number='(0|[1-9][0-9]*)'
[[ $version =~ ^v0\.$number\.$number(-rc\.$number)?$ ]] ||
	fail "the version '$version' must have the form v0.N.N or v0.N.N-rc.N"
heading="## ${version%-rc.*}"

# GitHub would show each line break, so the lines of a paragraph or a list item are joined.
notes=$(tr -d '\r' <"$changelog" | awk -v heading="$heading" '
	function flush() { if (text != "") print text; text = "" }

	{ sub(/[ \t]+$/, "") }
	/^ *```/                 { fenced = !fenced }
	/^## / && !fenced        { inside = ($0 == heading); next }
	!inside                  { next }
	fenced || /^( *```|#|\||$)/ { flush(); print; next }
	/^ *(-|[0-9]+\.) /       { flush() }
	text == ""               { text = $0; next }
	                         { sub(/^ +/, ""); text = text " " $0 }
	END                      { flush() }
' | sed '/./,$!d')
[ -n "$notes" ] || fail "$changelog has no notes for $version. Write them under the heading '$heading'"

# A relative link would not resolve on the page of the release.
files=https://$(awk '$1 == "module" { print $2 }' "$root/go.mod" | tr -d '\r')/blob/$version
notes=$(sed -E -e "s|\]\(([^#:)][^:)]*)\)|]($files/\1)|g" -e "s|\]\(#|]($files/CHANGELOG.md#|g" <<<"$notes")

[ ${#notes} -le $limit ] || fail "the notes have ${#notes} characters, and GitHub accepts $limit. Shorten '$heading'"
printf '%s\n' "$notes"
