package judge

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// This file checks the keys on the nodes during the run. After an Unlock or a failed acquire, no
// key stays on a reachable node for longer than a node timeout and three seconds. The TTL must be
// longer than that, or all keys expire before they could be too late.

// KeysFile is the file in a run's directory with a SeenKey in each line.
const KeysFile = "keys.log"

// UndoAfter is how long a key may stay after it was given back, beyond a node timeout.
const UndoAfter = 3 * time.Second

// ClosedUnconfirmed is the Text of a NodeEvent record: the client's Close has left releases that a
// node had not confirmed. Nobody is left to repeat them, so those keys expire like those of a
// killed client.
const ClosedUnconfirmed = "closed with unconfirmed releases"

// keysSlack is the time that the machine may take to read the keys, and to run a client.
const keysSlack = 1500 * time.Millisecond

const expireTooSoon = NotLookedAt("keys run out before they could count as left: it takes a longer TTL")

// SeenKey is a key that was on a node at some moment.
type SeenKey struct {
	At    time.Duration `json:"at"`
	Node  string        `json:"node"`
	Key   string        `json:"key"`
	Token string        `json:"token"`
}

// checkTidy returns the keys that stayed for too long.
func (e *Evidence) checkTidy() error {
	file, err := os.Open(filepath.Join(e.Dir, KeysFile))
	if errors.Is(err, os.ErrNotExist) {
		return expireTooSoon
	}
	if err != nil {
		return err
	}
	defer file.Close()
	seen, limit := 0, e.NodeTimeout+UndoAfter+keysSlack
	over, killed := givenBack(e.Records)
	troubles := e.hindrances()
	clients := map[string]bool{}
	for _, rec := range e.Records {
		clients[rec.Client] = rec.Client != ""
	}
	first := map[[2]string]time.Duration{} // by node and token: when it was first seen
	told := map[[2]string]bool{}
	var errs []error
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		var k SeenKey
		if err := json.Unmarshal(lines.Bytes(), &k); err != nil {
			return err
		}
		id := [2]string{k.Node, k.Token}
		if _, ok := first[id]; !ok {
			first[id] = k.At
		}
		since, held := over[k.Token]
		if !held && !clients[owner(k.Token)] {
			continue // its process records no history
		}
		if seen++; held && since == 0 {
			continue // still held, or lost and not given back yet
		}
		if !held {
			// Its acquire has failed or is under way, and may wait longer for a needed node.
			since = first[id] + max(0, e.NeededTimeout-e.NodeTimeout)
		}
		if told[id] || k.At < since+limit || killed.within(owner(k.Token), k.At-e.TTL-longestStep, k.At) ||
			troubles.within(k.Node, owner(k.Token), k.At-limit, k.At) {
			continue
		}
		told[id] = true
		errs = append(errs, fmt.Errorf("%s of %s (%s) was still on %s at %v, %v after it was given back or due to be",
			k.Key, owner(k.Token), k.Token, k.Node, k.At, k.At-since))
	}
	switch err := errors.Join(append(errs, lines.Err())...); {
	case err != nil:
		return err
	case seen == 0:
		return NotLookedAt("no key of a client with a history was ever seen on a node")
	case e.TTL <= limit:
		return expireTooSoon
	}
	return nil
}

// owner returns the client that a token belongs to: the token ends with its label.
func owner(token string) string { return token[strings.LastIndexByte(token, ' ')+1:] }

// givenBack returns when each hold was given back, or 0 if it was not, and when each client was
// killed.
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
		case redlocktest.ClientEnded, redlocktest.NodeEvent:
			if rec.Text == "killed" || rec.Text == "crashed" || rec.Text == ClosedUnconfirmed {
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

func (e *Evidence) hindrances() hindrances {
	all := e.troubles()
	for i := range all {
		if all[i].effect.Has(Revives) {
			all[i].healed += e.TTL + longestStep
		}
	}
	return all
}

func (h hindrances) within(node, client string, from, to time.Duration) bool {
	return slices.ContainsFunc(h, func(t trouble) bool {
		return t.from <= to && t.healed >= from && (t.node == "" || t.node == node) && (t.client == "" || t.client == client)
	})
}
