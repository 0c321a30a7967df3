package cluster

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAWitnessAbstainsIfTheSilentServersMayBeACluster(t *testing.T) {
	servers := []struct{ id, role, slots string }{
		{"A", "myself,master -", "0-9"}, {"B", "master -", "10-19"}, {"C", "master -", "20-29"},
		{"a", "slave A", ""}, {"b", "slave B", ""}, {"c", "slave C", ""}, {"x", "master -", ""}, {"h", "handshake -", ""},
	}
	for _, row := range []struct {
		name, silent string
		abstains     bool
	}{
		{"two masters alone", "abCc", true},
		{"a replaced master may go on", "xaCc", true},
		{"a shard and a replica", "aCc", false},
		{"a stranger is no server of ours", "haCc", false},
		{"a server of each shard", "abC", false},
	} {
		var nodes string
		for _, s := range servers {
			pingSent := strings.Count(row.silent, s.id)
			nodes += fmt.Sprintf("%s addr %s %d 0 1 connected %s\n", s.id, s.role, pingSent, s.slots)
		}
		assert.Equal(t, row.abstains, maySplit(nodes), row.name)
	}
}

func TestAMasterMayHaveASuccessorThatReplacedMastersHaveConfirmed(t *testing.T) {
	// A is asked. Capitals have slots, a and b are replicas of A and B, and x and y were masters.
	for _, row := range []struct {
		name, masters, silent string
		may                   bool
	}{
		{"one of two witnesses was replaced", "ABC", "aBx", true},
		{"one of two, with four shards", "ABCD", "aBx", true},
		{"one of three", "ABCDE", "aBCx", true},
		{"two of three", "ABCDE", "aBxy", true},
		{"its own replica answers", "ABC", "bBx", false},
		{"no witness was replaced", "ABC", "aBC", false},
		{"every shard has a master", "ABC", "axy", false},
		{"a zone between its two elections", "ABCDE", "abCx", false},
	} {
		var nodes string
		for i, id := range row.masters + "abxy" {
			role := cmp.Or(map[rune]string{'A': "myself,master -", 'a': "slave A", 'b': "slave B"}[id], "master -")
			nodes += fmt.Sprintf("\n%c addr %s %d 0 1 connected", id, role, strings.Count(row.silent, string(id)))
			if i < len(row.masters) {
				nodes += fmt.Sprint(" ", i)
			}
		}
		v, err := ParseView(nodes)
		require.NoError(t, err)
		assert.Equal(t, row.may, v.MayHaveSuccessor(nodes), row.name)
	}
}
