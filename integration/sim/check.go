package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// Violation is a promise that was broken.
type Violation struct {
	Seed uint64
	Rule string
	At   time.Duration // virtual, since the schedule began
	Text string
}

func (v Violation) String() string {
	return fmt.Sprintf("seed %d: %s at %v: %s", v.Seed, v.Rule, v.At, v.Text)
}

// The rules.
const (
	ruleOwners   = "two owners"
	ruleWrite    = "a write outlasts its lock"
	rulePermits  = "more holders than permits"
	ruleFence    = "fence does not rise"
	ruleHanded   = "handed out, but not valid"
	ruleTold     = "loss not told by the deadline"
	ruleCause    = "loss without a cause"
	ruleRefused  = "refused without a cause"
	ruleFalse    = "a refusal is false"
	ruleServes   = "a healthy majority does not serve"
	ruleLeft     = "left behind"
	ruleBack     = "valid again"
	ruleSuspend  = "valid after a suspension longer than its TTL"
	ruleVouched  = "valid, but a majority does not vouch for it"
	ruleCarried  = "handed out with a fence that too few nodes carry"
	ruleKept     = "a fence that later owners may miss"
	ruleWaits    = "waits for what is free"
	ruleTwice    = "a handover that worked twice"
	ruleOrder    = "served before one that came earlier"
	ruleLate     = "a late call is served before one that has time"
	ruleHungUp   = "a lock for a call whose ctx had ended"
	ruleCovered  = "keys end before their owner"
	ruleHidden   = "hidden loss"
	ruleNested   = "nested in a lost lock"
	ruleBegun    = "work was done, but the error denies it"
	ruleClose    = "pool does not close"
	ruleShutdown = "Shutdown returns nil under running work"
	ruleSpent    = "a spent handoff works"
	ruleUsed     = "a used handoff is not spent"
	ruleLimit    = "a handoff outlives its limit"
	ruleStranger = "other settings are not refused"
	ruleClock    = "wrong clock not noticed"
	ruleEarly    = "a vote before the wait is over"
	ruleHeals    = "a node does not get its vote back"
	ruleReady    = "ready without a vote"
	ruleWinner   = "simultaneous calls have no winner"
	ruleLease    = "a lease does not end on time"
	ruleGrace    = "no time to stop"
	ruleCut      = "work is cut short"
	ruleRelay    = "work does not learn of its caller's end"
	ruleBlocks   = "a resource stays taken for too long"
	ruleError    = "the work's error is wrong"
	ruleJob      = "a job does not run once"
	ruleFreed    = "keys are freed under a follower"
	ruleInherits = "a follower outlasts the loss of its predecessor"
	ruleMaxWait  = "WithMaxWait is not kept"
)

// checker checks the promises. Unlike a client it sees all handles at one moment.
type checker struct {
	w *world

	mu       sync.Mutex           // guards the fields below
	held     []*hold              // in use, or owners still
	staying  []*hold              // all that had a minimum hold, or interrupted work
	tampered map[string]tampering // by token
	calls    map[*waiting]bool    // that wait
	claimed  map[*client][]*claim // all calls, until they have failed or unlocked
	led      []string             // the resource of each call of Lead that has not returned
	// last has, by resource, its latest owner; of readers, the one with the highest fence.
	last  map[string]*hold
	wrote map[string]*hold // by resource: the latest owner that was no reader
	reads map[string]bool  // the tokens of readers
	// kepts says until when nodes may have tokens without a handle: handoffs, minimum holds and
	// lock delays.
	kepts map[string]time.Duration
	// givenBack says, by token, when a caller was last done with a handle, and foundLost when the
	// call of a lock with a follower has returned that the nodes had lost it.
	givenBack, foundLost map[string]time.Duration
	// loose means that nothing keeps fences in order any more: counters were lost, and the clocks
	// differ.
	loose bool
	// orphans are keys that no release can be expected to remove; without a node, on all of them.
	orphans map[suspect]bool
	seen    map[suspect]time.Duration // since when a node has had a key that nobody wants
	// ended means that only the last calls are left, which find out whether the nodes serve.
	ended bool
	found []Violation
}

func newChecker(w *world) *checker {
	return &checker{w: w, tampered: map[string]tampering{}, calls: map[*waiting]bool{}, claimed: map[*client][]*claim{},
		last: map[string]*hold{}, wrote: map[string]*hold{}, reads: map[string]bool{}, kepts: map[string]time.Duration{},
		givenBack: map[string]time.Duration{}, foundLost: map[string]time.Duration{},
		orphans: map[suspect]bool{}, seen: map[suspect]time.Duration{}}
}

func (k *checker) violate(rule, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	k.w.logf("VIOLATION %s: %s", rule, text)
	k.found = append(k.found, Violation{Seed: k.w.plan.Seed, Rule: rule, At: k.w.now(), Text: text})
	k.w.stop()
}

// report is violate for callers that do not hold k.mu.
func (k *checker) report(rule, format string, args ...any) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.violate(rule, format, args...)
}

// hasFound returns whether a promise was broken.
func (k *checker) hasFound() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.found) > 0
}

// took notes a handle at the moment in which it was handed out. It returns false if its process is
// dead.
func (k *checker) took(h *hold) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	h.root, h.got, h.missed = h, k.w.now(), h.c.machine.missed.Load().Load()
	h.fence, h.resources, h.firstTTL = h.Fence(), lockedBy(h), h.TTL()
	if h.ended = h.c.gone(); h.ended {
		return false
	}
	k.held = append(k.held, h)
	k.w.stats.Acquired++
	k.w.logf("%s got %v by %s, fence %d token %.6s, works %v, %v", h.c.name, h.resources, h.method, h.fence, h.Token(), h.works, h.terms)
	if o := h.outer; o != nil && o.Token() == h.Token() {
		h.root, h.began, h.missed, h.reads = o.root, o.began, o.missed, o.reads
		k.overlaps(h)
		return true
	}
	k.followed(h)
	if h.minHold > 0 {
		h.keepUntil, h.onceUntil = k.holdEnd(h), k.onceEnd(h)
		_, rest := h.restOfHold(h.c.machine.now() - h.called)
		k.mayStay(h, h.got+rest)
	}
	if h.reads {
		k.reads[h.Token()] = true
	}
	now := time.Now()
	switch disturbed, _ := h.c.machine.since(); {
	case h.c.isStranger():
		k.violate(ruleStranger, "%v, with %+v", h, h.c.config)
	case h.pool.refuses.ago() > h.got-h.began:
		k.violate(ruleClose, "%v, from a pool that had begun to close", h)
	case !h.ValidUntil().After(now) && disturbed != h.got && !h.clouded() && !h.pool.isClosed():
		k.violate(ruleHanded, "%v", h)
	}
	k.counted()
	k.overlaps(h)
	k.vouched(h, now)
	k.backed(h, now)
	k.carried(h)
	k.rises(h)
	k.taken(h.resources)
	return true
}

// rises checks that a new owner's fence is higher than that of the owner before. k.mu must be held.
func (k *checker) rises(h *hold) {
	for _, r := range h.resources {
		before := k.last[r]
		if h.reads {
			before = k.wrote[r] // readers may have the same fence
		}
		if before != nil && h.fence <= before.highestFence() && (h.clouded() || k.tampered[h.Token()] >= shaken) {
			// Its keys vanished between the grant and now, and nobody could see that: a store
			// refuses it.
			continue
		}
		if before != nil && !k.loose && h.fence <= before.highestFence() {
			k.violate(ruleFence, "%v after %v", h, before)
		}
		if !h.reads {
			k.wrote[r] = h
		}
		if last := k.last[r]; !h.reads || last == nil || h.fence > last.fence {
			k.last[r] = h
		}
	}
}

// anyValid returns one of the valid handles; nil if there is none.
func (k *checker) anyValid(r *rand.Rand) *hold {
	k.mu.Lock()
	defer k.mu.Unlock()
	valid := slices.DeleteFunc(slices.Clone(k.held), func(h *hold) bool { return !h.valid(time.Now()) })
	if len(valid) == 0 {
		return nil
	}
	return pick(r, valid)
}

// holds returns whether a client has a lock that is old enough to be renewed.
func (k *checker) holds(c *client) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, h := range k.held {
		if h.c == c && !h.ended && k.w.now()-h.began > k.w.plan.NodeTimeout {
			return true
		}
	}
	return false
}

// buried notes that a process is gone with all its locks.
func (k *checker) buried(c *client) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, h := range k.held {
		if h.c == c {
			h.ended = true
		}
	}
}

// watch looks many times within a TTL, because many faults last only for a moment.
func (k *checker) watch() {
	r := k.w.rng(actorChecker, 0)
	for sleep(k.w.ctx, between(r, 0, k.w.plan.TTL/20)) {
		k.look()
	}
}

// look checks everything at the present moment.
func (k *checker) look() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.ended {
		return
	}
	now := time.Now()
	k.held = slices.DeleteFunc(k.held, func(h *hold) bool { return h.ended && !h.handsOff && !h.isOpen() && k.owns(h) <= 0 })
	for _, h := range k.held {
		k.overlaps(h)
		k.covered(h)
		k.told(h, now)
		k.warned(h, now)
		k.back(h, now)
		k.leased(h, now)
		k.vouched(h, now)
		k.backed(h, now)
	}
	k.counted()
	k.kept()
	k.suspects()
	k.patient()
}

// back checks that a lock whose time was up never counts again. It does not call Valid, because
// that would end the lock.
func (k *checker) back(h *hold, now time.Time) {
	if h.ended || h.clouded() {
		return
	}
	valid := h.ValidUntil().After(now)
	if valid && h.over {
		k.violate(ruleBack, "%v", h)
	}
	h.over = !valid
}

// slept checks that a suspension of d, longer than the TTL, has ended the locks of a machine.
func (k *checker) slept(c *client, d time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	for _, h := range k.held {
		if h.c == c && h.valid(now) && h.longestTTL() < d {
			k.violate(ruleSuspend, "%v", h)
		}
	}
}
