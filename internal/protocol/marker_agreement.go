package protocol

import (
	"fmt"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/fence"
)

// Agreement is the settings that all clients of a keyspace must share.
type Agreement struct {
	Nodes, Need     int
	Guard, Failover time.Duration
	Legacy          bool // stored as redlock/1, which has no Failover
}

const (
	settingsLayout       = currentFormat + " n=%d k=%d guard=%d failover=%d stripes=%d"
	legacySettingsLayout = LegacyFormat + " n=%d k=%d guard=%d stripes=%d"
)

// String returns the settings as a marker has them.
func (a Agreement) String() string {
	if a.Legacy {
		return fmt.Sprintf(legacySettingsLayout, a.Nodes, a.Need, a.Guard.Milliseconds(), fence.Stripes)
	}
	return fmt.Sprintf(settingsLayout, a.Nodes, a.Need, a.Guard.Milliseconds(), a.Failover.Milliseconds(), fence.Stripes)
}

// Agreement returns the settings of m's clients. ok is false for any text that Agreement.String
// does not return.
func (m Marker) Agreement() (a Agreement, ok bool) {
	settings := m.Settings()
	var guard, failover, stripes int64
	if _, err := fmt.Sscanf(settings, settingsLayout, &a.Nodes, &a.Need, &guard, &failover, &stripes); err != nil {
		a.Legacy = true
		_, _ = fmt.Sscanf(settings, legacySettingsLayout, &a.Nodes, &a.Need, &guard, &stripes)
	}
	a.Guard, a.Failover = time.Duration(guard)*time.Millisecond, time.Duration(failover)*time.Millisecond
	return a, a.String() == settings && a.Need > 0 && guard >= 0 && failover >= 0
}

// UseTheirs is the advice for a pool whose settings differ from those of the keyspace. Another key
// prefix would get it locks at once, but they would not exclude those of the other clients.
const UseTheirs = "use theirs, or see " + HowToChange

// HowToChange is where the manual says how to change the settings of a keyspace that is in use.
const HowToChange = "docs/operations.md#changes"

// Contrast names the settings in which a, those of a keyspace's clients, differ from ours.
func (a Agreement) Contrast(ours Agreement) string {
	var theirs, own []string
	differ := func(layout string, x, y any) {
		if x != y {
			theirs, own = append(theirs, fmt.Sprintf(layout, x)), append(own, fmt.Sprintf(layout, y))
		}
	}
	differ("%s", nodeCount(a.Nodes), nodeCount(ours.Nodes))
	// Two majorities are the same setting.
	if a.Nodes == ours.Nodes || a.Need != a.Nodes/2+1 || ours.Need != ours.Nodes/2+1 {
		differ("WithQuorum(%d)", a.Need, ours.Need)
	}
	differ("WithRestartGuard(%v)", a.Guard, ours.Guard)
	if !a.Legacy {
		differ("WithFailover(%v)", a.Failover, ours.Failover)
	}
	return "its clients have " + strings.Join(theirs, " and ") + ", this pool " + strings.Join(own, " and ")
}

func nodeCount(n int) string {
	if n == 1 {
		return "1 node"
	}
	return fmt.Sprint(n, " nodes")
}
