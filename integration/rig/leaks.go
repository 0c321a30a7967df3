package rig

import (
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/timing"
)

// StateKey is the hash that holds a server's marker and fence counters. It stays on every server.
const StateKey = "lock:redlock:node"

// undoBound is how long an unwanted key may stay on a server that answers.
const undoBound = NodeTimeout + 3*time.Second

// checkKeys repairs the servers and requires that the test has left no key.
func (r *Rig) checkKeys() {
	if !timing.Completed(r.t) { // it has not got to its releases
		return
	}
	r.Each(All, func(s *servers.Server) {
		s.Thaw()
		s.Reconnect()
		if s.Client().Ping(bg).Err() != nil {
			s.Restart()
		}
	})
	r.Gone()
}

// Gone requires that every key expires or is deleted within the time that an undo may take. A
// deletion that comes late is a matter of timing. A key that outlasts that time and is never
// deleted fails the test for good. With a shorter TTL, only Released shows a deletion.
func (r *Rig) Gone() {
	r.t.Helper()
	began := time.Now()
	if poll(undoBound, r.NoKeys) != nil {
		r.Released()
		OnTime(r.t, time.Since(began), undoBound, "the deletion of the last key")
	}
}

// Released requires that every key is deleted. It takes their expiry away first, so that it can
// wait for a busy machine without mistaking a key that ran out for one that was released.
func (r *Rig) Released() {
	r.t.Helper()
	found := r.NoKeys()
	for i, c := range r.Clients() {
		keys, _ := r.KeysOn(i) // NoKeys reports the error
		for _, key := range keys {
			c.Persist(bg, key)
		}
	}
	if err := poll(Patience, r.NoKeys); err != nil {
		r.t.Fatalf("keys are left behind:\n%v\nBefore their expiry was taken away:\n%v", err, found)
	}
}

// KeyReleased is Released for one key, which may still be on its way to a server.
func (r *Rig) KeyReleased(key string) {
	r.t.Helper()
	Eventually(r.t, key+" is deleted", func() (found error) {
		for i, c := range r.Clients() {
			c.Persist(bg, key)
			if n, err := c.Exists(bg, key).Result(); n > 0 || err != nil {
				found = errors.Join(found, fmt.Errorf("it is left on server %d", i), err)
			}
		}
		return found
	})
}

// NoKeys returns an error that describes the keys on all servers, if there are any.
func (r *Rig) NoKeys() (found error) {
	for i, c := range r.Clients() {
		keys, err := r.KeysOn(i)
		found = errors.Join(found, err)
		for _, key := range keys {
			found = errors.Join(found, fmt.Errorf("%s on server %d: %s for another %v", key, i, c.Get(bg, key).Val(), c.PTTL(bg, key).Val()))
		}
	}
	return found
}

// KeysOn returns the keys on one server, without its state and its queues. A call that one node
// denied may get the lock from the others; it then stays in that node's queue until the next
// release there. The notes of ExtendFor are left out too: they expire within seconds.
func (r *Rig) KeysOn(i int) ([]string, error) {
	keys, err := r.Server(i).Client().Keys(bg, "*").Result()
	return slices.DeleteFunc(keys, func(key string) bool {
		return strings.HasSuffix(key, "redlock:node") || strings.Contains(key, "redlock:queue:") || strings.Contains(key, "redlock:shortened:")
	}), err
}

// checkGoroutines requires that all goroutines end which did not run before.
func checkGoroutines(t *testing.T, before map[string]string) {
	if timing.Completed(t) {
		Eventually(t, "all goroutines have ended", func() error { return strays(before) })
	}
}

// strays returns an error with the stacks of the goroutines that did not run before, if there are
// any.
func strays(before map[string]string) (found error) {
	for id, stack := range goroutines() {
		if _, old := before[id]; !old && !ofServers.MatchString(stack) {
			found = errors.Join(found, errors.New(stack))
		}
	}
	return found
}

// ofServers matches the goroutines that outlive the check: they watch a process, or talk to a
// Docker engine.
var ofServers = regexp.MustCompile(`integration/servers\.|net/http\.`)

// goroutines returns the stacks of all other goroutines by their IDs.
func goroutines() map[string]string {
	buf := make([]byte, 1<<20)
	stacks := map[string]string{}
	for _, stack := range strings.Split(string(buf[:runtime.Stack(buf, true)]), "\n\n")[1:] {
		id, _, _ := strings.Cut(stack, " [")
		stacks[id] = stack
	}
	return stacks
}
