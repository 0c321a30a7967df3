package main

import "testing"

func TestListsThatDisagreeHaveOneOwnerOnlyWithEveryFoundingRule(t *testing.T) {
	for _, r := range foundingRuns() {
		t.Run(r.name, func(t *testing.T) {
			if r.convicted {
				breaks(t, r.name, bothLists)
			} else {
				holds(t, r.name)
			}
		})
	}
}
