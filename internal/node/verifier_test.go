package node

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters"
	"github.com/stretchr/testify/require"
)

func TestAnAnswerCountsAsFarAsTheEvidenceGoes(t *testing.T) {
	vs := voters.New(voters.Options{Nodes: []string{"a"}, Keys: "lock:", Need: 1, BaseTimeout: timeout, Pool: nobody{}, Clock: clock.New()})
	v := verifier{voters: vs, voter: vs.Voter(0)}
	for name, c := range map[string]struct {
		evidence
		resent         bool
		grant, absence bool // whether an acquire's grant counts, and a release that found no key
	}{
		"all is well":       {evidence{master: true, seated: true, trusted: true}, false, true, true},
		"a second copy":     {evidence{master: true, seated: true, trusted: true}, true, true, false},
		"failed over":       {evidence{seated: true, trusted: true}, false, false, false},
		"another marker":    {evidence{outdated: true, seated: true, trusted: true}, false, false, false},
		"evicted":           {evidence{master: true, trusted: true}, false, false, false},
		"its clock stepped": {evidence{master: true, seated: true}, false, false, true},
	} {
		acquire := answer{protocol.Answer{Kind: protocol.Granted}, request(protocol.Acquire)}
		release := answer{protocol.Answer{Kind: protocol.Granted, Absent: true}, request(protocol.Release)}
		acquire.to.MayRunTwice, release.to.MayRunTwice = c.resent, c.resent
		require.Equal(t, c.grant, v.verdict(&acquire, c.evidence).Kind == protocol.Granted, name)
		require.Equal(t, c.absence, v.verdict(&release, c.evidence).Absent, name)
	}
}

func TestASlotsRefusalsOfQueuesAreBelievedIfTheyOutlastAMigration(t *testing.T) {
	for name, c := range map[string]struct {
		after          time.Duration
		lostVote, want bool
	}{
		"briefly":          {time.Second, false, false},
		"for longer":       {2 * time.Second, false, true},
		"without a vote":   {2 * time.Second, true, false},
		"again much later": {time.Minute, false, false},
	} {
		var q queueRefusals
		const first = clock.Mono(5 * time.Second)
		require.False(t, q.add(first, false))
		require.Equal(t, c.want, q.add(first.Add(c.after), c.lostVote), name)
	}
}
