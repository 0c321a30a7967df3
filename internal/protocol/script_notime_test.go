package protocol_test

import (
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/testkit/transcript"
)

func TestWithoutTimeBestEffortHasTheSameRepliesAndEffects(t *testing.T) {
	requests := []string{
		"acquire a mine last=-1", "acquire a mine last=0", "acquire a theirs", "acquire b &reader",
		"renew a mine last=-1", "renew a mine", "shorten a mine serial=1", "unlock a mine",
	}
	require.Equal(t, results(t, false, nil, requests...), results(t, true, nil, requests...))
}

func TestTheClockKeyExpiresIfItCannotBeDeleted(t *testing.T) {
	got := results(t, true, map[string]string{"del": "NOPERM"}, "acquire a mine last=1")
	require.Regexp(t, `redlock:clock = \S+ 1\.001s`, got[0])
}

// results returns the reply and the changes of each request, in the last millisecond of a second.
func results(t *testing.T, noTime bool, errs map[string]string, requests ...string) (all []string) {
	synctest.Test(t, func(t *testing.T) {
		server := peer.NewFaulty("127.0.0.1:1")
		defer server.Stop()
		server.NoScriptTime = noTime
		maps.Copy(server.Errs, errs)
		c := redis.NewClient(&redis.Options{Addr: server.Name, Dialer: server.Dial, Protocol: 2})
		defer c.Close()
		s := transcript.NewSession(t, c)
		defer s.Close()
		time.Sleep(999 * time.Millisecond)
		for _, request := range requests {
			replies, changes := s.Do(request)
			all = append(all, strings.Join(append(replies, changes...), "; "))
		}
	})
	return all
}
