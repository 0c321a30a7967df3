package protocol

import (
	"fmt"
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

// Agreement returns the settings of m's clients. ok is false for any text that Agreement.String does not return.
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
