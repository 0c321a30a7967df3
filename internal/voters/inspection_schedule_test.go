package voters

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestInspectionsAlwaysHaveAPause(t *testing.T) {
	guarded, unguarded := guardedAndNot()
	for name, row := range map[string]struct {
		cfg   *config
		fault error
		want  time.Duration
	}{
		"no fault":               {guarded, nil, minPause},
		"a fault":                {guarded, errors.New("LOADING"), ms(250)},
		"an outage":              {unguarded, errors.New("LOADING"), OutagePause},
		"an operator has to act": {unguarded, errors.New("NOPERM"), ms(250)},
	} {
		var s inspectionSchedule
		s.begin(second(1))
		s.inspectAt(second(5))
		s.inspectBy(second(9))
		require.Equal(t, second(5), s.next(row.cfg, row.fault), name)
		s.inspectSoon()
		require.Equal(t, second(1).Add(row.want), s.next(row.cfg, row.fault), name)
	}
}
