#!/bin/sh
# Usage: unlink.sh DIR
#
# The packaged manual in DIR has no source code or design notes. This replaces each link to such a
# file with its path in the source tree.
set -eu
cd "$1"
find . -name '*.md' | while read -r page; do
	grep -oE '\]\([^):# ]+[#)]' "$page" | sed 's/^..//; s/.$//' | sort -u | while read -r link; do
		path=$(realpath -m --relative-to=. "$(dirname "$page")/$link")
		[ -e "$path" ] || sed -i -E \
			-e "s|\[\`?$path\`?\]\($link(#[^)]*)?\)|\`$path\` in the source tree|g" \
			-e "s|\[([^][]*)\]\($link(#[^)]*)?\)|\1 (\`$path\` in the source tree)|g" "$page"
	done
done
