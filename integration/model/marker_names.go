package main

import (
	"fmt"
	"hash/maphash"
	"strings"
)

// canonical returns one state for all states that differ only in the names of clients, writes, runs
// and nonces.
func (r markerRules) canonical(s markerState) markerState {
	best := s.renumber()
	least := markerRank(best)
	for names := 1; names < 4; names++ {
		other := s
		if names&1 != 0 {
			other.writes[0], other.writes[1] = s.writes[1], s.writes[0]
		}
		if names&2 != 0 {
			other.views[0], other.views[1] = s.views[1], s.views[0]
		}
		other = other.renumber()
		if rank := markerRank(other); rank < least {
			best, least = other, rank
		}
	}
	return best
}

var markerSeed = maphash.MakeSeed()

// markerRank returns a number that puts states in some order. If two states get the same number by
// chance, they are just not taken for one.
func markerRank(s markerState) uint64 { return maphash.Comparable(markerSeed, s) }

// unusedRun returns a run that nothing in s mentions. unusedNonce does the same for nonces.
func (s markerState) unusedRun() uint8 {
	return s.unmentioned(func(run, _ *uint8) *uint8 { return run })
}

func (s markerState) unusedNonce() uint8 {
	return s.unmentioned(func(_, nonce *uint8) *uint8 { return nonce })
}

func (s markerState) unmentioned(pick func(run, nonce *uint8) *uint8) uint8 {
	var used [32]bool
	s.mention(func(run, nonce *uint8) { used[*pick(run, nonce)] = true })
	for id := uint8(1); ; id++ {
		if !used[id] {
			return id
		}
	}
}

// mention calls visit for every run and nonce in s, in a fixed order.
func (s *markerState) mention(visit func(run, nonce *uint8)) {
	none := uint8(0)
	value := func(v *markerValue) { visit(&v.run, &v.nonce) }
	for _, at := range []*markerServer{&s.now, &s.old} {
		visit(&at.run, &none)
		value(&at.marker)
	}
	value(&s.copied)
	for w := range s.writes {
		value(&s.writes[w].from)
		value(&s.writes[w].to)
	}
	for c := range s.views {
		visit(&s.views[c].run, &none)
		value(&s.views[c].nonce)
	}
}

// renumber gives runs and nonces the numbers 1, 2, ... in the order in which s mentions them.
func (s markerState) renumber() markerState {
	var runs, nonces [32]uint8
	var lastRun, lastNonce uint8
	number := func(id *uint8, numbers *[32]uint8, last *uint8) {
		if *id == 0 {
			return
		}
		if numbers[*id] == 0 {
			*last++
			numbers[*id] = *last
		}
		*id = numbers[*id]
	}
	s.mention(func(run, nonce *uint8) {
		number(run, &runs, &lastRun)
		number(nonce, &nonces, &lastNonce)
	})
	return s
}

// String returns the state as traces show it.
func (s markerState) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "lock %d | run %d: %v", s.lock, s.now.run, s.now.marker)
	if s.now.key {
		b.WriteString(", key")
	}
	if s.old.run != 0 {
		fmt.Fprintf(&b, " | old master, run %d: %v", s.old.run, s.old.marker)
		if s.old.key {
			b.WriteString(", key")
		}
	}
	for c, v := range s.views {
		if v.run != 0 {
			fmt.Fprintf(&b, " | %c on run %d watches %v for %d", 'A'+c, v.run, v.nonce, v.watched)
		}
	}
	return b.String()
}

func (w markerWrite) String() string { return fmt.Sprintf("%v -> %v", w.from, w.to) }

func (v markerValue) String() string {
	switch v.kind {
	case markerMissing:
		return "nothing"
	case markerWaits:
		return fmt.Sprintf("run %d nonce %d", v.run, v.nonce)
	case markerCleared:
		return fmt.Sprintf("run %d cleared", v.run)
	}
	return fmt.Sprintf("run %d steady", v.run)
}
