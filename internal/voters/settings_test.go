package voters

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters/serverinfo"
	"github.com/stretchr/testify/require"
)

func TestWhatMayBeWrittenBesideOtherMarkers(t *testing.T) {
	type row struct {
		others voteState
		kinds  [3]authorKind // the first node is asked about
		after  time.Duration
		want   writeAction
	}
	forRows(t, map[string]row{
		"a new pool has not heard all": {unseen, [...]authorKind{noAuthor, noAuthor, noAuthor}, 0, awaitOthers},
		"it has no quorum in reach":    {away, [...]authorKind{noAuthor, noAuthor, noAuthor}, 0, awaitOthers},
		"a nonce is on its way":        {waiting, [...]authorKind{ownNonce, ownNonce, noAuthor}, 0, nonceOnly},
		"all have its nonce":           {waiting, [...]authorKind{ownNonce, ownNonce, ownNonce}, 0, proceed},
		"one node votes for others":    {waiting, [...]authorKind{noAuthor, noAuthor, foreignVote}, time.Hour, keepOut},
		"a foreign nonce":              {waiting, [...]authorKind{foreignNonce, noAuthor, noAuthor}, time.Minute, keepOut},
		"an abandoned one":             {waiting, [...]authorKind{foreignNonce, noAuthor, noAuthor}, 2 * time.Minute, takeOver},
		"our majority votes":           {voting, [...]authorKind{foreignVote, ownVote, ownVote}, 0, takeOver},
		"a later format":               {voting, [...]authorKind{unknownFormat, ownVote, ownVote}, 0, keepOut},
		"a damaged marker":             {voting, [...]authorKind{damaged, ownVote, ownVote}, 0, keepOut},
	}, func(t *testing.T, row row) {
		nodes := tableOf(waiting, row.others, row.others)
		sc := newSettingsCheck(nodes.cfg, nodes)
		for i, kind := range row.kinds {
			sc.setAuthor(i, markerAuthor{kind: kind, agreement: protocol.Agreement{Nodes: 3, Need: 2}})
		}
		time.Sleep(row.after)
		require.Equal(t, row.want, sc.permission(0).action)
	})
}

// An inspection reads the marker first, and a best-effort client may run before its next command.
func TestANonceThatABestEffortClientHasJustRemovedShowsNoGuard(t *testing.T) {
	cfg := tableOf(waiting, waiting, waiting).cfg
	nonce := cfg.agreement.Nonce(protocol.Run(""), "")
	for read, want := range map[protocol.GuardUse]protocol.GuardUse{
		protocol.GuardOff:       protocol.GuardOff,
		protocol.GuardTentative: protocol.GuardTentative,
		protocol.GuardUnknown:   protocol.GuardOn,
	} {
		author := cfg.authorOf(protocol.State{Marker: nonce, Guard: read}, serverinfo.Server{}, 0)
		require.Equal(t, want, author.guard, "after reading %q", read)
	}
}

func TestAQuarantineOutlastsTheMarkerThatCausedIt(t *testing.T) {
	type row struct {
		seen markerAuthor
		want time.Duration
	}
	forRows(t, map[string]row{
		"a foreign quorum":       {markerAuthor{kind: foreignVote, agreement: protocol.Agreement{Need: 1}}, time.Minute},
		"with a longer guard":    {markerAuthor{kind: foreignVote, agreement: protocol.Agreement{Need: 1, Guard: time.Hour}}, time.Hour},
		"a foreign minority":     {markerAuthor{kind: foreignVote, agreement: protocol.Agreement{Need: 2}}, 0},
		"another process's note": {markerAuthor{kind: ownNonce, note: protocol.Note{Quarantine: time.Hour}}, time.Hour},
	}, func(t *testing.T, row row) {
		nodes := tableOf(waiting, voting, voting)
		sc := newSettingsCheck(nodes.cfg, nodes)
		sc.setAuthor(0, row.seen)
		sc.setAuthor(0, markerAuthor{kind: ownVote})
		require.Equal(t, row.want, sc.quarantine())
	})
}
