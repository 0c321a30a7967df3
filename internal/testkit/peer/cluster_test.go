package peer

import (
	"bufio"
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/resp"
	"github.com/stretchr/testify/require"
)

// The expected texts are those of Redis 7.0.15. The key b is in slot 3300, on the first master.

func onCluster(t *testing.T, f func(t *testing.T, c *Cluster, m []*ClusterNode)) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(1, 3, 1)
		defer c.Stop()
		f(t, c, c.Members)
	})
}

// ask returns a member's reply, with the elements of an array in brackets.
func ask(m *ClusterNode, args ...string) string {
	out, _ := m.Execute(&Session{}, args, nil)
	reply, _ := resp.Read(bufio.NewReader(bytes.NewReader(out)))
	return show(reply)
}

func show(v resp.Value) string {
	if v.Kind != resp.Array {
		return v.Text
	}
	var all []string
	for _, e := range v.Elems {
		all = append(all, show(e))
	}
	return fmt.Sprint(all)
}

func eval(m *ClusterNode, source string, keys ...string) string {
	return ask(m, append([]string{"evalsha", ask(m, "script", "load", source), fmt.Sprint(len(keys))}, keys...)...)
}

// line returns what m says about a member in CLUSTER NODES, after its id.
func line(m, about *ClusterNode) string {
	_, rest, _ := strings.Cut(ask(m, "cluster", "nodes"), about.ID+" "+about.Name)
	rest, _, _ = strings.Cut(rest, "\n")
	return rest
}

func TestSlotsAreThoseOfRedis(t *testing.T) {
	for key, slot := range map[string]int{"a": 15495, "b": 3300, "x{b}{a}": 3300, "123456789": 0x31c3} {
		require.Equal(t, slot, SlotOf(key), key)
	}
}

func TestAMemberDescribesItsCluster(t *testing.T) {
	onCluster(t, func(t *testing.T, _ *Cluster, m []*ClusterNode) {
		require.Equal(t, "@16379 myself,master - 0 946684800000 1 connected 0-5460", line(m[0], m[0]))
		require.Equal(t, "@16379 slave "+m[1].ID+" 0 946684800000 2 connected", line(m[0], m[4]))
		require.Contains(t, ask(m[0], "cluster", "slots"), fmt.Sprintf("[5461 10922 [10.1.0.2 6379 %s []] [10.1.0.5 6379 %s []]]", m[1].ID, m[4].ID))
		require.Contains(t, ask(m[3], "info"), "role:slave")
		require.Equal(t, "MOVED 3300 10.1.0.1:6379", ask(m[3], "get", "b"))
		require.Equal(t, crossSlot.Text, eval(m[0], "return 1", "b", "f"))
	})
}

func TestAMigratingSlotServesOnlyTheKeysThatItHas(t *testing.T) {
	onCluster(t, func(t *testing.T, c *Cluster, m []*ClusterNode) {
		var pushed []byte
		m[0].Execute(&Session{Push: func(b []byte) { pushed = b }}, []string{"ssubscribe", "{b}c"}, nil)
		ask(m[0], "set", "{b}1", "x")
		g := c.Migrate(3300, m[1])
		require.Contains(t, line(m[0], m[0]), "0-5460 [3300->-"+m[1].ID+"]")
		require.Contains(t, line(m[1], m[1]), "5461-10922 [3300-<-"+m[0].ID+"]")
		require.Equal(t, "ASK 3300 10.1.0.2:6379", ask(m[0], "get", "{b}2"))
		require.Equal(t, tryAgain.Text, eval(m[0], "return 1", "{b}1", "{b}2"))
		require.Contains(t, eval(m[0], "return redis.call('get', '{b}2')", "{b}1"), "non local key")
		require.Equal(t, "1", eval(m[0], "return redis.call('spublish', '{b}c', 'x')", "{b}1"))
		require.Contains(t, string(pushed), "smessage")

		g.Finish()
		require.Contains(t, string(pushed), "sunsubscribe")
		require.Equal(t, "x", ask(m[1], "get", "{b}1"))
		require.Contains(t, line(m[2], m[0]), " 1 connected 0-3299 3301-5460")
		require.Contains(t, line(m[2], m[1]), " 4 connected 3300 5461-10922")
	})
}

func TestAReplicaReplacesAFailedMaster(t *testing.T) {
	onCluster(t, func(t *testing.T, c *Cluster, m []*ClusterNode) {
		ask(m[0], "set", "b", "replicated")
		time.Sleep(time.Second)
		ask(m[0], "set", "b", "lost")
		m[0].Kill()
		time.Sleep(15 * time.Second)
		require.Same(t, m[0], c.Master(3300))
		time.Sleep(2 * time.Second)
		require.Equal(t, "replicated", ask(m[3], "get", "b"))
		require.Contains(t, line(m[1], m[0]), "master,fail - ")

		m[0].Reboot(true)
		require.Equal(t, "lost", ask(m[0], "get", "b"))
		time.Sleep(2 * time.Second)
		require.Equal(t, "MOVED 3300 10.1.0.4:6379", ask(m[0], "get", "b"))
		require.Same(t, m[0], m[3].Replica())
	})
}

func TestAMasterThatIsCutOffStopsAfterTheNodeTimeout(t *testing.T) {
	onCluster(t, func(t *testing.T, _ *Cluster, m []*ClusterNode) {
		m[0].Isolate()
		time.Sleep(15 * time.Second)
		require.Equal(t, "OK", ask(m[0], "set", "b", "x"))
		time.Sleep(2 * time.Second)
		require.Equal(t, clusterDown.Text, ask(m[0], "set", "b", "x"))
		require.Contains(t, line(m[0], m[1]), "master,fail? - 946684801000 946684800000 ")
	})
}

func TestAThawedMasterTakesOldPongsForNew(t *testing.T) {
	onCluster(t, func(t *testing.T, c *Cluster, m []*ClusterNode) {
		m[0].Freeze()
		m[0].Isolate()
		time.Sleep(time.Minute)
		m[0].Thaw()
		require.Same(t, m[3], c.Master(3300))
		require.Contains(t, line(m[0], m[1]), "master - 0 946684860000 ")
		require.Equal(t, "OK", ask(m[0], "set", "b", "x"))
	})
}

func TestATakeoverIsKnownOnlyToTheMembersThatItReaches(t *testing.T) {
	onCluster(t, func(t *testing.T, c *Cluster, m []*ClusterNode) {
		c.SetNodeTimeout(time.Hour)
		m[0].Isolate(m[2])
		m[3].Isolate(m[1])
		require.True(t, m[3].TakeOver())
		time.Sleep(time.Minute)
		require.Equal(t, "MOVED 3300 10.1.0.4:6379", ask(m[1], "get", "b"))
		require.Equal(t, "MOVED 3300 10.1.0.1:6379", ask(m[2], "get", "b"))

		m[0].Rejoin()
		m[0].Partition(m[3])
		time.Sleep(time.Second)
		require.Equal(t, "MOVED 3300 10.1.0.4:6379", ask(m[0], "get", "b"), "the second master corrects it")
	})
}
