package bench

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// roundsEnv is the environment variable that overrides the number of rounds of a comparison.
const roundsEnv = "REDLOCK_BENCH_ROUNDS"

// roundsOr returns the value of roundsEnv, or usual if it is not set.
func roundsOr(b testing.TB, usual int) int {
	text := os.Getenv(roundsEnv)
	if text == "" {
		return usual
	}
	n, err := strconv.Atoi(text)
	require.NoError(b, err, roundsEnv)
	require.Positive(b, n, roundsEnv)
	return n
}

// alternate runs each variant once a round, and returns each one's results. Each round begins with
// another variant.
func alternate[T any](ls []locker, rounds int, run func(l locker, round int) T) [][]T {
	all := make([][]T, len(ls))
	for round := range rounds {
		for turn := range ls {
			i := (round + turn) % len(ls)
			all[i] = append(all[i], run(ls[i], round))
		}
	}
	return all
}

var resourcesNamed atomic.Int64

// freeResources returns n names of 16 bytes that this process has not used. So no variant meets a
// key that another has left behind.
func freeResources(n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("account:%08d", resourcesNamed.Add(1))
	}
	return names
}

// quantile returns a quantile of the list, or 0 if it is empty. It sorts the list.
func quantile(all []time.Duration, share float64) time.Duration {
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[min(len(all)-1, int(share*float64(len(all))))]
}

// medians runs each variant once a round, and returns the median of each one's results.
func medians(rounds int, variants ...func() time.Duration) []time.Duration {
	all, result := make([][]time.Duration, len(variants)), make([]time.Duration, len(variants))
	for range rounds {
		for i, run := range variants {
			all[i] = append(all[i], run())
		}
	}
	for i := range all {
		result[i] = quantile(all[i], 0.5)
	}
	return result
}
