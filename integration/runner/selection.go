package main

import (
	"cmp"
	"regexp"
	"strings"
)

// selection is some tests of a package. They run in one process.
type selection struct{ dir, pattern string }

// parseSelection reads DIR or DIR:PATTERN.
func parseSelection(text string) selection {
	dir, pattern, _ := strings.Cut(text, ":")
	return selection{dir, cmp.Or(pattern, ".")}
}

func (s selection) String() string { return strings.TrimSuffix(s.dir+":"+s.pattern, ":.") }

// only narrows the selection to one top-level test. What it says about subtests stays.
func (s selection) only(test string) selection {
	_, subtests, found := strings.Cut(s.pattern, "/")
	s.pattern = "^" + regexp.QuoteMeta(test) + "$"
	if found {
		s.pattern += "/" + subtests
	}
	return s
}
