package judge

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

const ms = time.Millisecond

type records = []redlocktest.Record

// sorted returns the parts of a history in the order of time.
func sorted(parts ...records) records {
	all := slices.Concat(parts...)
	slices.SortStableFunc(all, func(a, b redlocktest.Record) int { return cmp.Compare(a.At, b.At) })
	return all
}

// hold returns the records of a lock that was asked for at from, and given back at until.
func hold(client, resource string, from, until time.Duration) records {
	token := fmt.Sprint(client, from)
	return records{
		{Kind: redlocktest.Acquired, Client: client, Hold: token, Resources: []string{resource}, Began: from, At: from + ms},
		{Kind: redlocktest.Released, Client: client, Hold: token, At: until},
	}
}

func refusal(client, resource string, at time.Duration) records {
	return records{{Kind: redlocktest.Failed, Client: client, Resources: []string{resource}, Began: at, At: at + 10*ms, Text: Refusal}}
}

func failure(client, resource string, at time.Duration) records {
	return records{{Kind: redlocktest.Failed, Client: client, Resources: []string{resource}, Began: at, At: at + 10*ms, Text: "no quorum"}}
}

func ended(client, how string, at time.Duration) records {
	return records{{Kind: redlocktest.ClientEnded, Client: client, Text: how, At: at}}
}

func TestARefusalNeedsARival(t *testing.T) {
	lost := hold("c1", "r", 80*s, 90*s)
	lost[1].Kind = redlocktest.Lost
	for name, row := range map[string]struct {
		others records // c0 is refused r at 100 s
		isTrue bool
	}{
		"nobody":                              {nil, false},
		"a holder":                            {hold("c1", "r", 50*s, 150*s), true},
		"a holder in the same pool":           {hold("c0", "r", 50*s, 150*s), true},
		"a holder of another resource":        {hold("c1", "other", 50*s, 150*s), false},
		"a holder that comes later":           {hold("c1", "r", 101*s, 150*s), false},
		"a simultaneous call that wins":       {hold("c1", "r", 100*s+9*ms, 150*s), true},
		"a simultaneous call that fails":      {failure("c1", "r", 100*s), true},
		"a simultaneous call that is refused": {refusal("c1", "r", 100*s), false},
		"a release that is under way":         {hold("c1", "r", 50*s, 99*s), true},
		"a release that is long over":         {hold("c1", "r", 50*s, 90*s), false},
		"a release that a fault has delayed":  {sorted(hold("c1", "r", 50*s, 90*s), fault("cut", "c1", "n0", 89*s, 91*s)), true},
		"a lost lock that has not expired":    {lost, true},
		"its own release":                     {hold("c0", "r", 50*s, 99*s), false},
		"its own failed attempt":              {failure("c0", "r", 99*s), false},
		"its own attempt in a stall":          {sorted(failure("c0", "r", 99*s), fault3("freeze", 99*s, 100*s)), false},
		"its predecessor's failed attempt":    {sorted(failure("c0", "r", 98*s), ended("c0", "", 99*s)), true},
		"a rightly refused call":              {sorted(hold("c1", "r", 50*s, 94*s), refusal("c2", "r", 97*s)), true},
		"a chain of refused calls":            {sorted(hold("c1", "r", 50*s, 91*s), refusal("c2", "r", 94*s), refusal("c1", "r", 97*s)), false},
		"a killed process":                    {ended("c1", "killed", 95*s), true},
		"old data on one node":                {fault("restart-aof", "", "n0", 95*s, 95*s), false},
		"old data on a majority":              {fault3("restart-aof", 95*s, 95*s), true},
	} {
		err := evidence(30*s, sorted(row.others, refusal("c0", "r", 100*s))...).checkRefusals()
		require.Equal(t, row.isTrue, err == nil, "%s: %v", name, err)
	}
	require.ErrorAs(t, evidence(30*s).checkRefusals(), new(NotLookedAt))
}

// The history has only the text of an error.
func TestTheLibrarysRefusalsAreToldFromItsFailures(t *testing.T) {
	nodes := redlocktest.Start(t, 3)
	open := func() *redlock.Pool {
		p, err := redlock.New(nodes.Clients(), redlock.WithNodeTimeout(5*s), redlock.WithLogger(nil))
		require.NoError(t, err)
		t.Cleanup(func() { _ = p.Close() })
		return p
	}
	ctx, pool := t.Context(), open()
	held, err := open().Lock(ctx, "r")
	require.NoError(t, err)
	for name, call := range map[string]func() (*redlock.Lock, error){
		"TryLock":      func() (*redlock.Lock, error) { return pool.TryLock(ctx, "r") },
		"TryRLock":     func() (*redlock.Lock, error) { return pool.TryRLock(ctx, "r") },
		"TryMultiLock": func() (*redlock.Lock, error) { return pool.TryMultiLock(ctx, []string{"r", "free"}) },
		"WithMaxWait":  func() (*redlock.Lock, error) { return pool.Lock(ctx, "r", redlock.WithMaxWait(10*ms)) },
		"WithPermits":  func() (*redlock.Lock, error) { return pool.TryLock(ctx, "r", redlock.WithPermits(1)) },
	} {
		_, err := call()
		require.ErrorIs(t, err, redlock.ErrHeld, name)
		require.Equal(t, refused, outcomeOf(err.Error()), "%s: %v", name, err)
	}

	require.NoError(t, held.Unlock(ctx))
	for i := range 2 {
		nodes.Node(i).Fail("OOM command not allowed", "evalsha")
		defer nodes.Node(i).Fail("") // or Close would wait for them
	}
	nodes.Node(2).Set("lock:r", "another's", time.Minute)
	_, err = open().TryLock(ctx, "r")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.Equal(t, failed, outcomeOf(err.Error()), err)
}
