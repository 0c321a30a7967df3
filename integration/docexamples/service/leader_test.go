//go:build linux

package service

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var errDatabase = errors.New("the database is down")

func TestTheServiceAndTheGodocHaveTheLeaderOfPatterns(t *testing.T) {
	words := func(path string) string {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		return strings.Join(strings.Fields(string(text)), " ")
	}
	block := regexp.MustCompile("## Leader election .*?```go (.*?) ```").FindStringSubmatch(words("../../../docs/patterns.md"))
	require.NotNil(t, block)
	for _, path := range []string{"app_test.go", "../../../example_work_test.go"} {
		assert.True(t, strings.Contains(words(path), block[1]), "%s has another leader", path)
	}
}

// inVirtualTime runs a test with a pool, and gives it what the default logger writes.
func inVirtualTime(t *testing.T, test func(t *testing.T, pool *redlock.Pool, logged fmt.Stringer)) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	synctest.Test(t, func(t *testing.T) {
		pool, err := redlock.New(redlocktest.Start(t, 3).Clients(), redlock.WithLogger(nil))
		require.NoError(t, err)
		defer pool.Close()
		test(t, pool, &logged)
	})
}

func TestALeaderThatFailsOnceLogsItAndLeadsAgain(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, pool *redlock.Pool, logged fmt.Stringer) {
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		terms := 0
		campaign(ctx, pool, func(ctx context.Context, _ uint64) error {
			if terms++; terms == 1 {
				return errDatabase
			}
			<-ctx.Done()
			return nil
		})
		require.Equal(t, 2, terms)
		require.Contains(t, logged.String(), errDatabase.Error())
		require.Equal(t, 1, strings.Count(logged.String(), "\n"), "the shutdown is logged as a failure")
	})
}

func TestALeaderThatAlwaysFailsNeitherSpinsNorDelaysTheShutdown(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, pool *redlock.Pool, logged fmt.Stringer) {
		const life = 10*time.Second + 500*time.Millisecond
		began := time.Now()
		ctx, stop := context.WithTimeout(t.Context(), life)
		defer stop()
		campaign(ctx, pool, func(context.Context, uint64) error { return errDatabase })
		require.Equal(t, life, time.Since(began))
		require.Equal(t, 11, strings.Count(logged.String(), errDatabase.Error()))
	})
}

func TestALeaderEndsWithItsPool(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, pool *redlock.Pool, _ fmt.Stringer) {
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		shutdown := make(chan error, 1)
		time.AfterFunc(time.Second, func() { shutdown <- pool.Shutdown(ctx) })
		campaign(ctx, pool, func(ctx context.Context, _ uint64) error {
			<-ctx.Done()
			return nil
		})
		require.NoError(t, <-shutdown)
		require.NoError(t, ctx.Err(), "it has campaigned on a closed pool")
	})
}

// The process reaches neither a node nor a database, and needs none.
func TestAProcessWhoseJobsHaveFailedExitsWithTheError(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	addr, nobody := fmt.Sprint("127.0.0.1:", servers.ReservePort(t)), fmt.Sprint("127.0.0.1:", servers.ReservePort(t))
	var logged strings.Builder
	cmd := exec.CommandContext(ctx, os.Args[0])
	cmd.Env = append(os.Environ(), "ADDR="+addr, envVersion+"="+string(oneServer), envNodes+"="+nobody, envDatabase+"=postgres://"+nobody)
	cmd.Stderr = &logged
	require.NoError(t, cmd.Start())
	assert.NoError(t, harness.Poll(30*time.Second, func() error {
		_, err := post(addr, "day", url.Values{"day": {""}})
		return err
	}))
	require.EqualError(t, cmd.Wait(), "exit status 1")
	require.Contains(t, logged.String(), errNoDay.Error())
}
