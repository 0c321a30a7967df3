package main

import "fmt"

// The queue of one key on one node, with fair processes that read or write. It proves that no
// process overtakes an earlier one that it excludes, that whoever waits without a summons waits for
// somebody, and that a process that is gone keeps nobody out for good.
//
// A process that was summoned, or has yet to subscribe, asks again within its patience. Keys and
// offers may expire at any time. Then the poll has some waiter ask, which is any of them here.

// queueRules are the rules of the protocol that a model breaks.
type queueRules struct {
	silentMaker  bool // a reader that makes the key does not wake the readers that wait
	silentLeaver bool // a process that leaves the queue does not have them woken
	rude         bool // readers join others whoever waits
	trusting     bool // a process that does not answer keeps its place
	barging      bool // a free key goes to whoever asks
	forgetful    bool // a process leaves the queue when it is woken
	hasty        bool // a process that has yet to subscribe counts as gone
}

const queueProcesses = 4 // the first two write, the others read

func queueReads(i int) bool { return i >= 2 }

func queueExcludes(i, j int) bool { return !queueReads(i) || !queueReads(j) }

type queueState struct {
	is      [queueProcesses]queueIs
	place   [queueProcesses]int8 // in the order of arrival, from 1; 0: it does not wait
	offer   int8                 // the process to which the key is offered, from 1; 0: none
	expired bool                 // the key has expired, and nobody has asked since
	broken  string               // the promise that the last step broke
}

// queueIs is what a process does.
type queueIs int8

const (
	queueOut         queueIs = iota // nothing
	queueHas                        // it has the key
	queueDropped                    // it will ask, but the node has forgotten it
	queueSubscribing                // it is in the queue, like all below, and will ask
	queueWaits
	queueSummoned // it will ask
	queueSilent   // it is frozen or partitioned, and its patience has not run out
	queueGone     // that has run out, or it has died
)

func (r queueRules) initial() []queueState { return []queueState{{}} }

// wrong returns the broken promise.
func (r queueRules) wrong(s queueState) string {
	if s.broken != "" {
		return s.broken
	}
	for i, is := range s.is {
		if is == queueWaits && !s.isBlocked(i) {
			return fmt.Sprintf("%c waits for nobody", 'A'+i)
		}
	}
	return ""
}

func (s *queueState) isBlocked(i int) bool {
	holder := s.has()
	if holder < 0 {
		return s.offer > 0 || s.expired
	}
	for j, place := range s.place {
		if place > 0 && place < s.place[i] && queueExcludes(i, j) {
			return true
		}
	}
	return queueExcludes(i, holder)
}

// has returns a process that has the key, or -1.
func (s *queueState) has() int {
	for i, is := range s.is {
		if is == queueHas {
			return i
		}
	}
	return -1
}

func (r queueRules) next(s queueState, step func(string, queueState)) {
	for i, is := range s.is {
		does := func(what string, change func(to *queueState)) {
			to := s
			change(&to)
			step(fmt.Sprintf("%c %s", 'A'+i, what), to)
		}
		switch is {
		case queueOut:
			does("arrives", func(to *queueState) { r.ask(to, i, queueSubscribing) })
		case queueDropped, queueSubscribing, queueWaits, queueSummoned:
			does("asks", func(to *queueState) { r.ask(to, i, queueWaits) })
			does("gives up", func(to *queueState) { r.giveUp(to, i) })
			does("freezes", func(to *queueState) { to.is[i] = queueSilent })
		case queueSilent:
			does("is overdue", func(to *queueState) { to.is[i] = queueGone })
		case queueHas:
			does("unlocks", func(to *queueState) {
				if to.is[i] = queueOut; to.has() < 0 {
					r.wakeNext(to, -1)
				}
			})
			does("expires", func(to *queueState) {
				to.is[i] = queueOut
				to.expired = to.has() < 0
			})
		}
	}
	if s.offer > 0 {
		s.offer, s.expired = 0, true
		step("the offer expires", s)
	}
}

// ask is an acquire. denied is what the process does if it has to wait.
func (r queueRules) ask(s *queueState, i int, denied queueIs) {
	if s.place[i] == 0 {
		last := int8(0)
		for _, place := range s.place {
			last = max(last, place)
		}
		s.place[i] = last + 1
	}
	s.is[i], s.expired = queueDropped, false
	if !r.admits(s, i) {
		s.is[i] = denied
		return
	}
	for j, place := range s.place {
		if place > 0 && place < s.place[i] && s.is[j] < queueSilent && queueExcludes(i, j) {
			s.broken = fmt.Sprintf("%c overtakes %c", 'A'+i, 'A'+j)
		}
	}
	makes := s.has() < 0
	s.forget(i)
	s.is[i], s.offer = queueHas, 0
	if makes && queueReads(i) && !r.silentMaker {
		r.wakeReaders(s)
	}
}

func (r queueRules) admits(s *queueState, i int) bool {
	holder, offered := s.has(), int(s.offer)-1
	switch {
	case queueReads(i) && (queueReads(holder) || queueReads(offered) && offered != i):
		writer := r.wakeReaders(s)
		return r.rude || writer < 0 || s.place[i] < s.place[writer]
	case holder >= 0, offered >= 0 && s.place[offered] < s.place[i]:
		return false
	}
	return r.barging || !r.wakeNext(s, i)
}

func (r queueRules) giveUp(s *queueState, i int) {
	s.forget(i)
	switch holder := s.has(); {
	case holder < 0 && (s.offer == 0 || int(s.offer) == i+1):
		r.wakeNext(s, -1)
	case queueReads(holder) && !r.silentLeaver:
		r.wakeReaders(s)
	}
}

// forget takes a process out of the queue, and closes the gap.
func (s *queueState) forget(i int) {
	gone := s.place[i]
	s.is[i], s.place[i] = queueOut, 0
	for j := range s.place {
		if s.place[j] > gone {
			s.place[j]--
		}
	}
}

// queue returns the processes that the node knows, the first one first.
func (s *queueState) queue() (all []int) {
	for place := range int8(queueProcesses) {
		for i, is := range s.is {
			if s.place[i] == place+1 && is >= queueSubscribing {
				all = append(all, i)
			}
		}
	}
	return all
}

// keeps returns whether a process still waits, and drops it if not.
func (r queueRules) keeps(s *queueState, i int) bool {
	switch {
	case s.is[i] == queueGone && !r.trusting:
		s.forget(i)
	case s.is[i] == queueSubscribing && r.hasty:
		s.is[i] = queueDropped
	case s.is[i] == queueGone:
		s.broken = "a process that is gone keeps others out"
	}
	return s.is[i] >= queueSubscribing
}

func (r queueRules) summon(s *queueState, i int) {
	switch {
	case s.is[i] != queueWaits:
	case r.forgetful:
		s.is[i] = queueDropped
	default:
		s.is[i] = queueSummoned
	}
}

// wakeReaders summons all readers up to the first writer, and returns that one, or -1.
func (r queueRules) wakeReaders(s *queueState) int {
	for _, i := range s.queue() {
		if r.keeps(s, i) && !queueReads(i) {
			return i
		}
		r.summon(s, i)
	}
	return -1
}

// wakeNext offers the key to the first process, and returns whether there is one. If asker is not
// -1, only those before it count.
func (r queueRules) wakeNext(s *queueState, asker int) bool {
	s.offer = 0
	for _, i := range s.queue() {
		if (asker < 0 || s.place[i] < s.place[asker]) && r.keeps(s, i) {
			r.summon(s, i)
			s.offer = int8(i + 1)
			return true
		}
	}
	return false
}

// queueRun returns a run with a broken rule, and with the expected verdict.
func queueRun(name string, convicted bool, says string, r queueRules) run {
	return run{"queue/" + name, says, convicted, func(limit int) result { return explore(r, limit) }}
}

func queueRuns() []run {
	return []run{
		queueRun("safe", false, "nobody is forgotten, and nobody overtakes", queueRules{}),
		queueRun("silent-maker", true, "a reader that makes the key tells nobody", queueRules{silentMaker: true}),
		queueRun("silent-leaver", true, "after a process has left the queue, nobody is told", queueRules{silentLeaver: true}),
		queueRun("rude", true, "readers join others whoever waits", queueRules{rude: true}),
		queueRun("trusting", true, "a process that does not answer keeps its place", queueRules{trusting: true}),
		queueRun("barging", true, "a free key goes to whoever asks", queueRules{barging: true}),
		queueRun("forgetful", true, "a process leaves the queue when it is woken", queueRules{forgetful: true}),
		queueRun("hasty", true, "a process that has yet to subscribe counts as gone", queueRules{hasty: true}),
	}
}
