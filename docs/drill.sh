#!/bin/sh
# Runs the drill, cuts docs/drill.svg out of its report, and adds a legend. Run it at the top of the repository.
set -eu
dir=$(mktemp -d)
trap 'rm -r "$dir"' EXIT
go run ./cmd/redlock drill --report "$dir/report.html"

awk '
# The README shows the picture small, so a failed try is a circle instead of a tick.
function refusal(x, y) { printf "<circle class=\"refused\" cx=\"%s\" cy=\"%s\" r=\"6\"/>\n", x, y }
function say(class, x, y, text) { printf "<text class=\"%s\" x=\"%s\" y=\"%s\">%s</text>\n", class, x, y, text }
function legend(y) {
	printf "<rect class=\"hold\" x=\"148\" y=\"%d\" width=\"60\" height=\"18\"/>\n", y - 13
	printf "<path class=\"life\" d=\"M148 %dv-18l30 8v-8l30 8v10z\"/>\n", y + 5
	printf "<path class=\"renewal\" d=\"M178 %dv-18\"/>\n", y + 5
	say("said", 218, y, "The height of the dark blue is the validity that the lock has left. Each renewal restores it.")
	printf "<rect class=\"partly\" x=\"830\" y=\"%d\" width=\"30\" height=\"14\"/>\n", y - 11
	say("said", 870, y, "Only some clients find the node away.")
}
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
inside && /^<path class="try"/ {
	split($0, attribute, /"/)
	n = split(attribute[4], part, /[M v]/)
	for (i = 2; i < n; i += 3) {
		refusal(part[i], part[i + 1] - 17)
		say("said bad", part[i] + 11, part[i + 1] - 13, "refused")
		refusals++
	}
	next
}
inside && /^<\/svg>/ { legend(height + 22); print "</svg>"; done = 1; exit }
inside
/^<svg class="wide"/ {
	inside = 1
	match($0, /height="[0-9]+/)
	height = substr($0, RSTART + 8, RLENGTH - 8)
	gsub(height "\"", (height + 36) "\"")
	sub(/<svg/, "<svg xmlns=\"http://www.w3.org/2000/svg\"")
	print $0 "\n<style>\n" style "</style>\n<defs>\n" patterns "</defs>"
	print "<rect class=\"blank\" width=\"100%\" height=\"100%\"/>"
}
END {
	if (done && refusals && style != "" && style !~ /var[(]/) exit
	print "the report has another layout: adapt docs/drill.sh" >"/dev/stderr"
	exit 1
}' "$dir/report.html" >"$dir/drill.svg"
mv "$dir/drill.svg" docs/drill.svg
