package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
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
