package protocol_test

import (
	"flag"
	"maps"
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/testkit/transcript"
)

var rewrite = flag.Bool("rewrite", false, "record the transcripts and the assembled scripts in testdata anew")

// The test of the same name in integration/ plays them on real servers.
func TestTranscripts(t *testing.T) {
	if *rewrite {
		transcript.Rewrite(t, "testdata", onFake)
	}
	transcript.Run(t, "testdata", onFake)
}

func TestTheLuaAsWrittenHasTheSameTranscripts(t *testing.T) {
	protocol.UseLockScriptAsWritten(t)
	transcript.Run(t, "testdata", onFake)
}

func TestBulkCallsDoWhatTheirLongFormsDo(t *testing.T) {
	for _, refusal := range []map[string]string{{}, {"mget": "NOPERM"}, {"mget": "ERR", "exists": "ERR"}} {
		onFakeWith(t, refusal, func(t *testing.T, c *redis.Client) {
			const seeds = 400
			share := float64(transcript.CompareBulk(t, c, c, seeds)) / seeds
			require.InDelta(t, 0.5, share, 0.2, "the share of calls that the shortcut serves alone, with %v", refusal)
		})
	}
}

func onFake(t *testing.T, play func(*testing.T, *redis.Client)) { onFakeWith(t, nil, play) }

// onFakeWith plays on a server that answers some commands with errors.
func onFakeWith(t *testing.T, errs map[string]string, play func(*testing.T, *redis.Client)) {
	synctest.Test(t, func(t *testing.T) {
		server := peer.NewFaulty("127.0.0.1:1")
		defer server.Stop()
		maps.Copy(server.Errs, errs)
		c := redis.NewClient(&redis.Options{Addr: server.Name, Dialer: server.Dial, Protocol: 2})
		defer c.Close()
		play(t, c)
	})
}
