package peer

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// The simulator's checks rest on these observations: one too many would hide a violation.
func TestEachRequestIsObservedOrRefusedByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewServer()
		var seen []string
		s.Voted = func(token string, stripes []string, ttl time.Duration, fence uint64) {
			seen = append(seen, fmt.Sprint("voted ", token, stripes, ttl, fence))
		}
		s.Released = func(token string) { seen = append(seen, "released "+token) }
		s.Renewed = func(token string, _ time.Duration) { seen = append(seen, "renewed "+token) }
		s.Fields[protocol.MarkerField], s.Errs["prolong"] = "m", "OOM"
		s.load(protocol.LockScript().Source)

		expand := strings.NewReplacer("STATE", "redlock:node", "LATEST", "9999999999", "FENCE", "0000000000000007", "''", "")
		for _, step := range []struct{ name, call, replyEnd, seen string }{
			{"grant", "2 a STATE 1 x m LATEST acquire t 5 FENCE ''", "", "voted t[x] 5ms 7"},
			{"denial", "2 a STATE 1 x m LATEST acquire u 5 FENCE ''", "$1 t ", ""},
			{"no vote", "2 a STATE 1 x other LATEST renew t 5 FENCE", ":3 ", "renewed t"},
			{"refill", "2 b STATE 1 y m LATEST renew t 5 FENCE", ":2 ", ""},
			{"refusal", "4 a b a STATE 3 x y x m LATEST keys 2 prolong t 9 FENCE renew t 5 FENCE", "OOM :1 ", "voted t[x] 5ms 0"},
			{"refusal writes nothing", "3 b b STATE 1 y m LATEST peek prolong t 9 FENCE", "*1 :5 $3 OOM ", ""},
			{"release", "3 b b STATE 0 release u '' release t ''", ":0 :0 ", "released t"},
			{"adoption, undone", "3 a a STATE 1 x m LATEST adopt u 5 FENCE t release u ''", ":8 :0 ", "released t; voted u[x] 5ms 8; released u"},
			{"bulk grants", "3 c d STATE 2 y z m LATEST acquires 5 __ t FENCE u FENCE", "", "voted t[y] 5ms 8; voted u[z] 5ms 7"},
			{"bulk unlocks", "3 c d STATE 0 unlocks t u", ":0 ", "released t; released u"},
		} {
			seen = nil
			args := strings.Split("evalsha "+protocol.LockScript().Digest+" "+expand.Replace(step.call), " ")
			for i := range args {
				args[i] = strings.ReplaceAll(args[i], "_", " ")
			}
			reply, _ := s.Execute(&Session{}, args, nil)
			require.True(t, strings.HasSuffix(string(reply), strings.ReplaceAll(step.replyEnd, " ", "\r\n")), "%s: %q", step.name, reply)
			require.Equal(t, step.seen, strings.Join(seen, "; "), step.name)
		}
	})
}
