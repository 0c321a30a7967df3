package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/timing"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// TestMain is also the main function of client processes: the soak starts this binary again.
func TestMain(m *testing.M) {
	logging.Disable()
	lockers["broken"], withFences["broken"] = newBroken, true
	lockers["panicking"] = func(assignment, *redlocktest.Recorder) (locker, error) { panic("this client is broken") }
	if config := os.Getenv(clientEnv); config != "" {
		if err := client(config); err != nil {
			fmt.Fprintln(os.Stderr, "soak client:", err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// short returns the options of a soak that is short enough for a test.
func short(t *testing.T, p servers.Provider) options {
	t.Helper()
	o := defaults()
	o.provider, o.out = string(p), filepath.Join(t.TempDir(), "out")
	return o
}

// onServers returns the providers that a soak can use. Embedded nodes are inside this process and cannot be killed.
func onServers(t *testing.T) (all []servers.Provider) {
	t.Helper()
	for _, p := range servers.Providers(t) {
		if p != servers.Embedded {
			all = append(all, p)
		}
	}
	if len(all) == 0 {
		t.Skip("needs redis-server processes or containers")
	}
	return all
}

func mustSoak(t *testing.T, o options) (kept bool, text string) {
	t.Helper()
	var out bytes.Buffer
	kept, err := soak(context.Background(), o, &out)
	require.NoError(t, err, out.String())
	return kept, out.String()
}

// assertKept fails the test for each check that a run has failed. Only two are a matter of timing: that the faults could be
// caused, and that locks were available again in time. The others allow for the delays that the processes measured.
func assertKept(t *testing.T, o options) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(o.out, "summary.json"))
	require.NoError(t, err)
	var sum summary
	require.NoError(t, json.Unmarshal(text, &sum))
	require.NotEmpty(t, sum.Checks)
	for _, c := range sum.Checks {
		switch {
		case c.Broken == "":
		case c.Name == "felt", c.Name == "back":
			timing.Sensitive(t).Errorf("%s: %s", c.Name, c.Broken)
		default:
			t.Errorf("%s: %s", c.Name, c.Broken)
		}
	}
}

func TestAMinuteOfFaultsBreaksNoPromise(t *testing.T) {
	lengths := map[servers.Provider]time.Duration{servers.Processes: 20 * time.Second, servers.Containers: 15 * time.Second}
	for _, p := range onServers(t) {
		t.Run(string(p), func(t *testing.T) {
			o := short(t, p)
			o.duration, o.seed = lengths[p], uint64(time.Now().UnixNano())
			o.pace = 600 * time.Millisecond
			if p == servers.Containers { // starting a container takes seconds, and longer on a busy machine
				o.ttl, o.pace, o.replicas = 6*time.Second, 2*time.Second, false
			}
			_, text := mustSoak(t, o)
			t.Log(text)
			assertKept(t, o)
		})
	}
}
