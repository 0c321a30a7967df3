package voters

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestWhatMayBeWrittenBesideOtherMarkers(t *testing.T) {
	type row struct {
		others state
		kinds  [3]ownerKind // the first node is asked about
		after  time.Duration
		want   action
	}
	forRows(t, map[string]row{
		"a founder has not heard all": {unseen, [...]ownerKind{unowned, unowned, unowned}, 0, awaitOthers},
		"it has no quorum in reach":   {away, [...]ownerKind{unowned, unowned, unowned}, 0, awaitOthers},
		"a nonce is on its way":       {waiting, [...]ownerKind{ownNonce, ownNonce, unowned}, 0, nonceOnly},
		"all have its nonce":          {waiting, [...]ownerKind{ownNonce, ownNonce, ownNonce}, 0, proceed},
		"one node votes for others":   {waiting, [...]ownerKind{unowned, unowned, foreignVote}, time.Hour, keepOut},
		"a foreign nonce":             {waiting, [...]ownerKind{foreignNonce, unowned, unowned}, time.Minute, keepOut},
		"an abandoned one":            {waiting, [...]ownerKind{foreignNonce, unowned, unowned}, 2 * time.Minute, takeOver},
		"our majority votes":          {voting, [...]ownerKind{foreignVote, ownVote, ownVote}, 0, takeOver},
		"a later format":              {voting, [...]ownerKind{unknownFormat, ownVote, ownVote}, 0, keepOut},
		"a damaged marker":            {voting, [...]ownerKind{damaged, ownVote, ownVote}, 0, keepOut},
	}, func(t *testing.T, row row) {
		nodes := tableOf(waiting, row.others, row.others)
		f := newFounding(nodes.rules, nodes)
		for i, kind := range row.kinds {
			f.setOwner(i, owner{kind: kind, terms: protocol.Agreement{Nodes: 3, Need: 2}})
		}
		time.Sleep(row.after)
		require.Equal(t, row.want, f.permission(0).action)
	})
}

func TestAQuarantineOutlastsTheMarkerThatCausedIt(t *testing.T) {
	type row struct {
		seen owner
		want time.Duration
	}
	forRows(t, map[string]row{
		"a foreign quorum":       {owner{kind: foreignVote, terms: protocol.Agreement{Need: 1}}, time.Minute},
		"with a longer guard":    {owner{kind: foreignVote, terms: protocol.Agreement{Need: 1, Guard: time.Hour}}, time.Hour},
		"a foreign minority":     {owner{kind: foreignVote, terms: protocol.Agreement{Need: 2}}, 0},
		"another process's note": {owner{kind: ownNonce, note: protocol.Note{Quarantine: time.Hour}}, time.Hour},
	}, func(t *testing.T, row row) {
		nodes := tableOf(waiting, voting, voting)
		f := newFounding(nodes.rules, nodes)
		f.setOwner(0, row.seen)
		f.setOwner(0, owner{kind: ownVote})
		require.Equal(t, row.want, f.quarantine())
	})
}
