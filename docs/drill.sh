#!/bin/sh
# Runs the drill, and cuts docs/drill.svg out of its report. Run it at the top of the repository.
set -eu
dir=$(mktemp -d)
trap 'rm -r "$dir"' EXIT
go run ./cmd/redlock drill --report "$dir/report.html"

awk '
# Not every viewer of SVG knows CSS variables, so the light colours are filled in.
/<style>:root/ {
	n = split($0, part, /[{;:}]/)
	for (i = 1; i < n; i++) if (part[i] ~ /^--/) colour[part[i]] = part[i + 1]
}
/^(svg |\.[a-z]+[{](fill|stroke))/ {
	for (name in colour) gsub("var[(]" name "[)]", colour[name])
	style = style $0 "\n"
}
/^<pattern/ { patterns = patterns $0 "\n" }
inside { sub(/class="name" x="0"/, "class=\"name\" x=\"70\"") }
inside && /^<\/svg>/ { print "</svg>"; done = 1; exit }
inside
/^<svg class="wide"/ {
	inside = 1
	sub(/<svg/, "<svg xmlns=\"http://www.w3.org/2000/svg\"")
	print $0 "\n<style>\n" style "</style>\n<defs>\n" patterns "</defs>"
	print "<rect class=\"blank\" width=\"100%\" height=\"100%\"/>"
}
END {
	if (done && style != "" && style !~ /var[(]/) exit
	print "the report has another layout: adapt docs/drill.sh" >"/dev/stderr"
	exit 1
}' "$dir/report.html" >"$dir/drill.svg"
mv "$dir/drill.svg" docs/drill.svg
