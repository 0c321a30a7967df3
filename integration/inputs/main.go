// Command inputs lists what the result of a make target depends on:
//
//	go -C integration run ./inputs sim SCHEDULES=3000
//
// The list has the target's recipe, the versions of Go and of other modules, and a hash of each file without its comments. While the list
// stays the same, .ci/verify and .ci/if-changed do not repeat a target that has passed. targets.go says which files belong to each.
package main

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
)

func main() {
	lines, err := list(checkout(".."), os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "inputs:", err)
		os.Exit(1)
	}
	fmt.Println(strings.Join(lines, "\n"))
}

// list returns the inputs of a target with its variables, sorted.
func list(c checkout, args []string) ([]string, error) {
	sources, err := sourcesOf(args)
	if err != nil {
		return nil, err
	}
	lines, err := gather(c, slices.Concat(sources, []source{recipe(args)}))
	return append(lines, "version "+runtime.Version()), err
}

// gather returns the lines of all sources, sorted and each once.
func gather(c checkout, sources []source) (all []string, err error) {
	for _, s := range sources {
		lines, err := s(c)
		if err != nil {
			return nil, err
		}
		all = append(all, lines...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}
