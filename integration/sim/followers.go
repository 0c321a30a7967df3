package sim

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/protocol"
)

// A follower makes its acquire while a lock of its pool, its predecessor, still has the keys. No
// handle shows that, so the checks learn it from the requests. A follower is an owner like any
// other, except that a key with its predecessor's token keeps its rivals out, too. The token of an
// earlier lock of the run does not count, because that lock's release may free the key at any time.

// succession records who has followed whom. Its mutex is taken last.
type succession struct {
	mu     sync.Mutex        // guards the fields below
	before map[string]string // by a follower's token: that of its predecessor
	after  map[string]string // the reverse
	freed  map[string]bool   // predecessors for which a release that is no pass has been sent
}

func newSuccession() *succession {
	return &succession{before: map[string]string{}, after: map[string]string{}, freed: map[string]bool{}}
}

// note reads the commands that a client sends. It returns whether one of them passes keys on.
func (s *succession) note(commands [][]string) (passes bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	free := func(tokens ...string) {
		for _, token := range tokens {
			if s.after[token] != "" {
				s.freed[token] = true
			}
		}
	}
	for _, args := range commands {
		if args[0] != "evalsha" {
			continue
		}
		for i, word := range args {
			switch rest := args[i+1:]; word {
			case protocol.Follow.String(): // token, TTL, fence, predecessor
				s.before[rest[0]], s.after[rest[3]] = rest[3], rest[0]
			case protocol.Release.String(), protocol.Unlock.String(): // token, action
				if strings.HasPrefix(rest[1], protocol.PassToMark) {
					passes = true
				} else {
					free(rest[0])
				}
			case protocol.BulkUnlockWord:
				free(rest...)
			}
		}
	}
	return passes
}

// predecessor returns the token that a token has followed; "" if none.
func (s *succession) predecessor(token string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.before[token]
}

// follower returns the token that has followed a token; "" if none.
func (s *succession) follower(token string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.after[token]
}

func (s *succession) isFreed(token string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.freed[token]
}

// standsFor returns whether a key with this value is a key of the token.
func (s *succession) standsFor(value, token string) bool {
	return value == token || value != "" && value == s.predecessor(token)
}

// has returns whether a node's key stands for the token.
func (n *node) has(key, token string) bool {
	return slices.ContainsFunc(n.Tokens(key), func(value string) bool { return n.w.succession.standsFor(value, token) })
}

// dependents returns who relies on a key with these tokens: their locks, and those followers to
// which the node has given a vote.
func (n *node) dependents(tokens ...string) []string {
	all := slices.Clone(tokens)
	for _, token := range tokens {
		if follower := n.w.succession.follower(token); follower != "" && n.votes.said(follower).until > n.w.now() {
			all = append(all, follower)
		}
	}
	return all
}

// followed notes whether a new lock is a follower. What an operator has done to its predecessor may
// cost it the lock, too. k.mu must be held.
func (k *checker) followed(h *hold) {
	if h.follows = k.w.succession.predecessor(h.Token()); h.follows == "" {
		return
	}
	k.w.stats.Followers++
	k.w.logf("%s has followed %.6s", h.c.name, h.follows)
	k.tampered[h.Token()] = max(k.tampered[h.Token()], min(k.tampered[h.follows], marked))
}

// wonAt returns the earliest moment at which a call can have won its lock: that of the first
// grant, and for a follower no sooner than its predecessor was given back. k.mu must be held.
func (k *checker) wonAt(h *hold) time.Duration {
	return max(k.firstGrant(h), k.givenBack[k.w.succession.predecessor(h.Token())])
}

// backed checks two things about a follower that is an owner. Its pool has sent no release that
// would free the predecessor's keys, whether or not a node still has any. And where every request
// is answered, it has ended with the news that its predecessor was lost. k.mu must be held.
func (k *checker) backed(h *hold, now time.Time) {
	if h.follows == "" || k.ownsWhileAlive(h) <= 0 && !h.valid(now) {
		return
	}
	if k.w.succession.isFreed(h.follows) {
		k.violate(ruleFreed, "%v, which follows %.6s", h, h.follows)
	}
	if at, ok := k.foundLost[h.follows]; ok && at < k.w.now() && k.w.plan.steady() && h.valid(now) && h.Context().Err() == nil {
		k.violate(ruleInherits, "%v, though %.6s was found lost at %v", h, h.follows, at)
	}
}

// notePredecessorsLoss notes that the call of a lock with a follower has returned err. k.mu must be
// held.
func (k *checker) notePredecessorsLoss(h *hold, err error) {
	lost, ok := errors.AsType[*redlock.LostError](err)
	if ok && (lost.Reason == redlock.LossTaken || lost.Reason == redlock.LossRevoked) && k.w.succession.follower(h.Token()) != "" {
		k.foundLost[h.Token()] = k.w.now()
	}
}
