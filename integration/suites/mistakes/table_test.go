package mistakes

import (
	"regexp"
	"testing"

	"github.com/redis/go-redis/v9/logging"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/cli/admin"
	"github.com/redlock/redlock/internal/cli/drill"
	"github.com/redlock/redlock/internal/cli/run"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
)

func TestMain(m *testing.M) {
	logging.Disable()
	clitest.Main(m, run.Commands, admin.Commands, drill.Commands)
}

func TestAMistakeHasOneDiagnosis(t *testing.T) {
	servers.NeedsProcesses(t)
	for _, m := range mistakes {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			wrong, correct := m.make(t)
			for _, e := range entries {
				if !e.matches(m.omits) {
					checkDiagnosis(t, m, e, e.enter(t, wrong))
				}
			}
			right := correct()
			for _, e := range entries {
				if e.name != "drill" || !testing.Short() { // a whole drill needs a quiet machine
					checkWorks(t, e, e.enter(t, right))
				}
			}
		})
	}
}

func checkDiagnosis(t *testing.T, m mistake, e entry, got outcome) {
	assert.NotRegexp(t, password+"|"+mistyped, got.said, e.name)
	ifSlow := timing.IfSlow(t, got.said)
	assert.Equal(ifSlow, e.matches(m.warns) || e.matches(m.unaffected), got.ok, "whether %s succeeds: %s", e.name, got.said)
	if !e.matches(m.unaffected) {
		assert.Regexp(ifSlow, m.cause, got.said, e.name)
	}
	assert.NotRegexp(t, `(use rediss?://|give --|Put the).*(use rediss?://|give --|Put the)`, got.said, "%s gives advice twice", e.name)
	for _, other := range mistakes {
		if other.cause != m.cause {
			assert.NotRegexp(ifSlow, other.cause, got.said, "%s suspects %s", e.name, other.name)
		}
	}
}

func checkWorks(t *testing.T, e entry, got outcome) {
	assert.NotRegexp(t, password, got.said, e.name)
	ifSlow := timing.IfSlow(t, got.said)
	assert.True(ifSlow, got.ok, "%s still fails: %s", e.name, got.said)
	assert.NotRegexp(ifSlow, "(?i)warning|advice|initialised, but", got.said, e.name)
}

func (e entry) matches(pattern string) bool {
	return pattern != "" && regexp.MustCompile(pattern).MatchString(e.name)
}
