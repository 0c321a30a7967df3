package telemetry

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func read(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

// dashboardQueries returns the PromQL of all panels.
func dashboardQueries(t *testing.T) (all []string) {
	var dashboard struct {
		Panels []struct {
			Datasource struct{ UID string }
			Targets    []struct{ Expr string }
		}
	}
	require.NoError(t, json.Unmarshal([]byte(read(t, "../../docs/grafana.json")), &dashboard))
	for _, p := range dashboard.Panels {
		require.Equal(t, "${datasource}", p.Datasource.UID)
		for _, target := range p.Targets {
			all = append(all, target.Expr)
		}
	}
	require.NotEmpty(t, all)
	return all
}

var ofHistogram = regexp.MustCompile("_(bucket|sum|count)$")

var metricName = regexp.MustCompile(`\bredlock_[a-z_]+`)

// exportedNames returns the names in a scrape of a service in use.
func exportedNames(t *testing.T) []string {
	s := newService(t)
	s.work(t)
	var names []string
	require.Eventually(t, func() bool {
		reply, err := http.Get(s.metrics.URL)
		require.NoError(t, err)
		defer func() { _ = reply.Body.Close() }()
		text, err := io.ReadAll(reply.Body)
		require.NoError(t, err)
		names = nil
		for line := range strings.Lines(string(text)) {
			if name := metricName.FindString(line); name != "" && !strings.HasPrefix(line, "#") {
				names = append(names, name)
			}
		}
		slices.Sort(names)
		names = slices.Compact(names)
		// These come last: a clock's rate takes some readings.
		return slices.Contains(names, "redlock_node_clock_rate_ratio") && slices.Contains(names, "redlock_hold_duration_seconds_count")
	}, time.Minute, 100*time.Millisecond)
	return names
}

func TestTheDocsNameTheMetricsThatAreExported(t *testing.T) {
	t.Parallel()
	exported := exportedNames(t)
	// The three names here are labels.
	known := append([]string{"redlock_node", "redlock_class", "redlock_outcome"}, exported...)
	for _, name := range exported {
		known = append(known, ofHistogram.ReplaceAllString(name, ""))
	}
	for _, file := range []string{"../../docs/grafana.json", "../../docs/alerts.yaml", "testdata/alerts_test.yaml", "pages_test.go", "../../docs/telemetry.md"} {
		named := metricName.FindAllString(read(t, file), -1)
		require.NotEmpty(t, named, file)
		for _, name := range named {
			require.Contains(t, known, name, file)
		}
	}
	for _, name := range exported {
		require.Contains(t, read(t, "../../docs/telemetry.md"), "`"+ofHistogram.ReplaceAllString(name, "")+"`", "a metric that nobody can look up")
	}
}

func TestEachAlertFires(t *testing.T) {
	t.Parallel()
	testRules(t, "testdata/alerts_test.yaml")
	alerts := regexp.MustCompile(`- alert: (\w+)`).FindAllStringSubmatch(read(t, "../../docs/alerts.yaml"), -1)
	require.NotEmpty(t, alerts)
	for _, a := range alerts {
		require.Contains(t, read(t, "testdata/alerts_test.yaml"), `alertname="`+a[1]+`"`)
	}
}
