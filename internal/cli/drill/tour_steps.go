package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

const tourInterval = 2 * time.Millisecond // how often to look at what no event reports

// play runs the steps. It stops after a step that failed if the next ones need it.
func (d *tour) play() {
	if !d.acquire() {
		return
	}
	d.tryAsRival()
	if d.nodes == nil {
		d.renew()
		d.handOver()
		return
	}
	steps := []func() bool{d.oneAway, d.twoAway, d.allBack, d.threeAway, d.recover}
	for _, step := range steps {
		if d.ctx.Err() != nil || !step() {
			return
		}
	}
	d.checkClean()
}

// patience returns how long a step waits for something that must happen. It is long enough for a node to get its vote back.
func (d *tour) patience() time.Duration { return 2*d.ttl + time.Second }

func (d *tour) acquire() bool {
	d.timeline.step("client A locks", "%s", d.resource)
	began := time.Now()
	ctx, cancel := context.WithTimeout(d.ctx, d.patience())
	defer cancel()
	defer d.timeline.await("the nodes to vote and grant the lock", d.patience())()
	lock, err := d.holderRecorder.Lock(ctx, d.holder, d.resource)
	if err != nil {
		d.timeline.event(time.Now(), red, "not acquired", "%s", d.explain(err))
		return d.promise("acquire", "a free lock is acquired", false)
	}
	d.lock = lock
	d.timeline.event(time.Now(), green, "acquired", "after %.1f ms, valid for %s", milliseconds(time.Since(began)),
		ms(time.Until(lock.ValidUntil())))

	// A majority is enough for the lock, so the other nodes' answers may still be on their way. One that has restarted or failed over
	// since the last drill must get its vote first.
	full := poll(d.ctx, tourInterval, d.patience(), func() bool { return lock.Margin() == fullMargin(d.set) })
	d.showPending()
	d.timeline.event(time.Now(), plain, "margin", "%d: %s", lock.Margin(), marginText(lock.Margin()))
	return d.promise("acquire", "a free lock is acquired, on all nodes", full)
}

func (d *tour) tryAsRival() {
	d.timeline.step("client B tries", "the same lock, on the same nodes")
	d.promise("exclude", "a second client is refused while the lock is held", d.rivalIsRefused(redlock.ErrHeld))
}

// rivalIsRefused returns whether the rival's try fails with the error want.
func (d *tour) rivalIsRefused(want error) bool {
	lock, err := d.rivalRecorder.TryLock(d.ctx, d.rival, d.resource)
	if err == nil {
		d.timeline.event(time.Now(), red, "acquired", "both clients hold it")
		_ = lock.Unlock(d.ctx)
		return false
	}
	d.timeline.event(time.Now(), plain, "refused", "%s", d.explain(err))
	return errors.Is(err, want)
}

func (d *tour) renew() {
	d.timeline.step("wait", "for a renewal")
	_, ok := d.waitForEvent("a renewal", d.patience(), hasName("renewed"))
	d.promise("renew", "a held lock is renewed in time", ok && d.lock.Valid())
}

// handOver ends a drill without faults: A releases the lock, and B gets it.
func (d *tour) handOver() {
	d.timeline.step("client A unlocks", "")
	ok := d.unlock(d.ctx, d.lock)
	if ok {
		d.timeline.step("client B locks", "%s", d.resource)
		d.lock, ok = d.lockFor(d.rivalRecorder, d.rival)
	}
	d.promise("next", "the next client gets the lock after the release", ok && d.unlock(d.ctx, d.lock))
}

func (d *tour) oneAway() bool {
	d.timeline.step("node 5 is stopped", "4 of 5 left")
	d.stop(4)
	return d.promise("one-away", "with one of five nodes away, the lock is held and renewed", d.renewsOn(4))
}

func (d *tour) twoAway() bool {
	d.timeline.step("node 4 is stopped too", "3 of 5 left: a bare majority")
	d.stop(3)
	return d.promise("two-away", "with two of five nodes away, the lock is held and renewed", d.renewsOn(3))
}

// renewsOn waits until the lock is renewed on no more than n nodes, and the loss of nodes was reported. That event comes only once, not for
// each node.
func (d *tour) renewsOn(n int) bool {
	renewed := false
	_, ok := d.waitForEvent("a renewal", d.patience(), func(ev redlock.Event) bool {
		d.degraded = d.degraded || ev.Name == "degraded"
		renewed = renewed || ev.Name == "renewed" && ev.Granted <= n
		return ev.Name == "lost" || d.degraded && renewed
	})
	return ok && d.lock.Valid()
}

func (d *tour) allBack() bool {
	d.timeline.step("nodes 4 and 5 return", "empty, as after a crash; they get the lock again")
	ok := d.restart(3) && d.restart(4)
	if ok {
		_, ok = d.waitForEvent("the nodes to get the lock again", d.patience(), hasName("restored"))
	}
	return d.promise("restore", "nodes that come back get the lock", ok && d.lock.Valid())
}

func (d *tour) stop(i int) {
	d.recordChange(redlocktest.Fault, "stopped", i)
	d.nodes.Node(i).Stop()
}

// recordChange records what the drill does to a node.
func (d *tour) recordChange(kind redlocktest.Kind, what string, i int) {
	d.history.Add(redlocktest.Record{Kind: kind, Text: what, Node: d.nodes.Node(i).Addr()})
}

func (d *tour) restart(i int) bool {
	err := d.nodes.Node(i).Restart()
	if err == nil {
		d.recordChange(redlocktest.Healed, "stopped", i)
	} else {
		d.timeline.event(time.Now(), red, "no restart", "node %d: %v", i+1, err)
	}
	return err == nil
}

// threeAway takes a majority away. The lock must end, and its holder must learn that before another client could get it.
func (d *tour) threeAway() bool {
	told := make(chan time.Time, 1)
	go func() { // ends with the lock, at the latest when the pool is closed
		<-d.lock.Context().Done()
		told <- time.Now()
	}()
	d.timeline.step("nodes 3 and 5 are stopped,", "only 2 of 5 answer: no majority")
	d.timeline.row(time.Now(), bold, "node 4 is frozen", "")
	d.stop(2)
	d.recordChange(redlocktest.Fault, "frozen", 3)
	d.nodes.Node(3).Freeze()
	d.stop(4)

	// 1. The lock cannot be renewed. It is still held.
	_, failed := d.waitForEvent("a renewal to fail", d.patience(), hasName("renewal_failed"))
	deadline := d.lock.ValidUntil()
	held := d.lock.Valid()

	// 2. Nobody else gets the lock.
	d.timeline.step("client B tries", "with the majority away")
	d.promise("blocked", "without a majority, nobody gets the lock", d.rivalIsRefused(redlock.ErrNoQuorum))

	// 3. The lock ends at its deadline.
	d.timeline.step("wait", "for the deadline")
	_, lost := d.waitForEvent("the lock's deadline", d.patience(), hasName("lost"))
	if !lost {
		return d.promise("lost", "a lock that cannot be renewed is lost by its deadline", false)
	}
	spare := d.showDeadline(deadline, (<-told).Sub(deadline), d.ttl)
	if spare <= 0 {
		d.timeline.event(time.Now(), red, "too late", "this machine was too busy for the drill: run it again on a quieter one")
	}
	return d.promise("lost", "a lock that cannot be renewed is lost by its deadline, and its holder is told",
		failed && held && spare > 0 && !d.lock.Valid() && errors.Is(d.lock.Err(), redlock.ErrLost))
}

func (d *tour) recover() bool {
	d.timeline.step("all nodes return", "")
	d.nodes.Node(3).Thaw()
	d.recordChange(redlocktest.Healed, "frozen", 3)
	ok := d.restart(2) && d.restart(4)
	if ok {
		d.timeline.step("client A locks", "%s, once more", d.resource)
		d.lock, ok = d.lockFor(d.holderRecorder, d.holder)
	}
	return d.promise("recover", "the lock is acquired again once a majority is back", ok)
}

func (d *tour) lockFor(r *redlocktest.Recorder, p *redlock.Pool) (*redlocktest.RecordedLock, bool) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(d.ctx, d.patience())
	defer cancel()
	defer d.timeline.await("the lock", d.patience())()
	lock, err := r.Lock(ctx, p, d.resource)
	d.showPending()
	if err != nil {
		d.timeline.event(time.Now(), red, "not acquired", "%s", d.explain(err))
		return nil, false
	}
	d.timeline.event(time.Now(), green, "acquired", "after %.1f ms, valid for %s", milliseconds(time.Since(began)),
		ms(time.Until(lock.ValidUntil())))
	return lock, true
}

// showPending prints the events that have arrived.
func (d *tour) showPending() {
	for len(d.events) > 0 {
		d.show(<-d.events)
	}
}

// checkClean checks that no key is left, not even on node 4, which was frozen.
func (d *tour) checkClean() {
	d.timeline.step("client A unlocks", "")
	ok := d.unlock(d.ctx, d.lock)
	defer d.timeline.await("the keys to be deleted", 0)()
	ok = poll(d.ctx, tourInterval, d.ttl+3*time.Second, func() bool { return len(d.nodesWithKey()) == 0 }) && ok
	d.showPending()
	if left := d.nodesWithKey(); len(left) > 0 {
		d.timeline.event(time.Now(), red, "left behind", "%s", strings.Join(left, ", "))
	} else {
		d.timeline.event(time.Now(), green, "clean", "no node has the lock's key")
	}
	d.promise("clean", "the lock's key is left on no node", ok)
}

// nodesWithKey returns the nodes that still have the lock's key.
func (d *tour) nodesWithKey() []string {
	var left []string
	for i, n := range d.nodes.All() {
		if slices.Contains(n.Keys(), d.space().keys().Lock(d.resource)) {
			left = append(left, fmt.Sprintf("node %d", i+1))
		}
	}
	return left
}
