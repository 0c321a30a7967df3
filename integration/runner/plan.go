package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
)

// anyProvider lets each test take the servers that are available.
const anyProvider = "any"

// selection is some tests of a package, on one kind of server.
type selection struct{ provider, dir, pattern string }

func (s selection) String() string { return s.provider + " " + s.dir + " " + s.pattern }

// only narrows the selection to one top-level test. What it says about subtests stays.
func (s selection) only(test string) selection {
	_, subtests, found := strings.Cut(s.pattern, "/")
	s.pattern = "^" + regexp.QuoteMeta(test) + "$"
	if found {
		s.pattern += "/" + subtests
	}
	return s
}

// stage is selections of which width run at a time.
type stage struct {
	width      int
	selections []selection
}

func readPlan(in io.Reader) ([]stage, error) {
	stages, empty := []stage{{width: 1}}, true
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		words := strings.Fields(lines.Text())
		if len(words) == 3 {
			last := &stages[len(stages)-1]
			last.selections, empty = append(last.selections, selection{words[0], words[1], words[2]}), false
			continue
		}
		number, isStage := strings.CutPrefix(lines.Text(), "stage ")
		width, _ := strconv.Atoi(number)
		if !isStage || width < 1 {
			return nil, fmt.Errorf(`the plan has the line %q: write "PROVIDER PACKAGE PATTERN" or "stage N"`, lines.Text())
		}
		stages = append(stages, stage{width: width})
	}
	if lines.Err() == nil && empty {
		return nil, errors.New("the plan selects no test")
	}
	return stages, lines.Err()
}
