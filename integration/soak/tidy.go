package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/nemesis"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/redlocktest"
)

// This file checks the keys on the nodes during the run. After an Unlock or a failed acquire, no key stays on a
// reachable node for longer than a node timeout and three seconds. The TTL must be longer than that, or all keys expire
// before they could be too late: use -ttl 10s.

const (
	keysFile   = "keys.log"
	keysEvery  = 500 * time.Millisecond
	undoAfter  = 3 * time.Second         // plus a node timeout
	keysSlack  = 1500 * time.Millisecond // the time that this machine may take to read the keys, and to run a client
	lookingFor = 300 * time.Millisecond  // how long reading a node's keys may take; the node may be frozen
)

// seenKey is a key that was on a node at some moment.
type seenKey struct {
	At    time.Duration `json:"at"`
	Node  string        `json:"node"`
	Key   string        `json:"key"`
	Token string        `json:"token"`
}

// watchKeys records the keys on the nodes until ctx ends.
func (r *run) watchKeys(ctx context.Context) error {
	file, err := os.Create(filepath.Join(r.o.out, keysFile))
	if err != nil {
		return err
	}
	out := bufio.NewWriter(file)
	lines := json.NewEncoder(out)
	for tick := time.NewTicker(keysEvery); ctx.Err() == nil; {
		var looking sync.WaitGroup
		found := make([][]seenKey, nodeCount)
		for i := range nodeCount {
			looking.Go(func() { found[i] = r.keysOn(i) })
		}
		looking.Wait()
		for _, k := range slices.Concat(found...) {
			if err := lines.Encode(k); err != nil {
				return err
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			tick.Stop()
		}
	}
	return errors.Join(out.Flush(), file.Close())
}

func (r *run) keysOn(i int) (found []seenKey) {
	ctx, cancel := context.WithTimeout(context.Background(), lookingFor)
	defer cancel()
	c := r.w.looks[r.w.nemesis.Server(i)]
	keys, err := c.Keys(ctx, "*").Result()
	if err != nil || len(keys) == 0 {
		return nil
	}
	for _, k := range keys {
		if strings.Contains(k, protocol.Reserved) {
			continue
		}
		at := r.history.Now() // read the clock first: a key that exists after this moment also existed at it
		token, err := c.Get(ctx, k).Result()
		if err != nil {
			continue
		}
		tokens := []string{token}
		if token == protocol.SharedValue {
			tokens = readersOn(ctx, c, k)
		}
		for _, token := range tokens {
			found = append(found, seenKey{at, nodeName(i), k, token})
		}
	}
	return found
}

// readersOn returns the readers of a key. Those that have died may still be in the list.
func readersOn(ctx context.Context, c *redis.Client, key string) (tokens []string) {
	now, err := c.Time(ctx).Result()
	if err != nil {
		return nil
	}
	for _, z := range c.ZRangeWithScores(ctx, protocol.Keyspace("lock:").Own(protocol.ReadersPart+key), 0, -1).Val() {
		if int64(z.Score) > now.UnixMilli() {
			tokens = append(tokens, fmt.Sprint(z.Member))
		}
	}
	return tokens
}

// checkTidy returns the keys that stayed for too long.
func (r *run) checkTidy(records []redlocktest.Record) error {
	file, err := os.Open(filepath.Join(r.o.out, keysFile))
	if errors.Is(err, os.ErrNotExist) {
		return notLookedAt("keys run out before they could count as left: it takes a longer -ttl")
	}
	if err != nil {
		return err
	}
	defer file.Close()
	seen := 0
	over, killed := givenBack(records)
	troubles := r.hindrances(records)
	first := map[[2]string]time.Duration{} // by node and token: when it was first seen
	told := map[[2]string]bool{}
	var errs []error
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		var k seenKey
		if err := json.Unmarshal(lines.Bytes(), &k); err != nil {
			return err
		}
		seen++
		id := [2]string{k.Node, k.Token}
		if _, ok := first[id]; !ok {
			first[id] = k.At
		}
		since, held := over[k.Token]
		if held && since == 0 {
			continue // still held, or lost and not given back yet
		}
		if !held {
			since = first[id] // it belongs to an acquire that failed or is under way
		}
		limit := r.o.nodeTimeout + undoAfter + keysSlack
		if told[id] || k.At < since+limit || killed.within(owner(k.Token), k.At-r.o.ttl-longestStep, k.At) ||
			troubles.within(k.Node, owner(k.Token), k.At-limit, k.At) {
			continue
		}
		told[id] = true
		errs = append(errs, fmt.Errorf("%s of %s (%s) was still on %s at %v, %v after it was given back or first seen",
			k.Key, owner(k.Token), k.Token, k.Node, k.At, k.At-since))
	}
	if err := errors.Join(append(errs, lines.Err())...); err != nil || seen > 0 {
		return err
	}
	return notLookedAt("no key was ever seen on a node")
}

// owner returns the client that a token belongs to: the token ends with its label.
func owner(token string) string { return token[strings.LastIndexByte(token, ' ')+1:] }

// givenBack returns when each hold was given back, or 0 if it was not, and when each client was killed.
func givenBack(records []redlocktest.Record) (over map[string]time.Duration, killed kills) {
	over, killed = map[string]time.Duration{}, kills{}
	handles := map[string]int{} // readers of one process may share a token
	for _, rec := range records {
		token, _, _ := strings.Cut(rec.Hold, " #")
		switch rec.Kind {
		case redlocktest.Acquired:
			handles[token]++
			over[token] = 0
		case redlocktest.Released: // Unlock has returned; the undo list does the rest
			if handles[token]--; handles[token] <= 0 {
				over[token] = rec.At
			}
		case redlocktest.ClientEnded:
			if rec.Text == "killed" || rec.Text == "crashed" {
				killed[rec.Client] = append(killed[rec.Client], rec.At)
			}
		}
	}
	return over, killed
}

// kills holds the times at which clients were killed. Their keys expire by the TTL.
type kills map[string][]time.Duration

func (k kills) within(client string, from, to time.Duration) bool {
	return slices.ContainsFunc(k[client], func(at time.Duration) bool { return at >= from && at <= to })
}

// longestStep is the most by which a server's clock is set back: its keys live longer by that.
const longestStep = 5 * time.Second

// hindrances are faults that prevent a client from undoing, or that bring keys back.
type hindrances []trouble

func (r *run) hindrances(records []redlocktest.Record) hindrances {
	all := r.troubles(records)
	for i := range all {
		if nemesis.Revives(all[i].text) {
			all[i].healed += r.o.ttl + longestStep
		}
	}
	return all
}

func (h hindrances) within(node, client string, from, to time.Duration) bool {
	return slices.ContainsFunc(h, func(t trouble) bool {
		return t.from <= to && t.healed >= from && (t.node == "" || t.node == node) && (t.client == "" || t.client == client)
	})
}
