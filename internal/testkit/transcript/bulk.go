package transcript

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// fitBulk returns whether a bulk call can express the requests.
func fitBulk(requests []request) bool {
	first := requests[0]
	return !slices.ContainsFunc(requests, func(r request) bool {
		token, place := r.options["token"], r.options["place"]
		isPlain := r.op == "unlock" && r.options["action"] == "" || r.op == "acquire" && (place == "" || place[0] <= '9')
		return !isPlain || len(r.keys) > 1 || token == "" || token[0] == '&' || r.op != first.op || r.options["ttl"] != first.options["ttl"]
	})
}

func bulkArgs(requests []request) (args []string) {
	if requests[0].op == "unlock" {
		for _, r := range requests {
			args = append(args, r.options["token"])
		}
		return append([]string{"unlocks"}, args...)
	}
	places := ""
	for _, r := range requests {
		args, places = append(args, r.options["token"], r.options["fence"]), places+r.options["place"]+" "
	}
	return append([]string{"acquires", requests[0].options["ttl"], places}, args...)
}

// CompareBulk plays a random case for each of so many seeds, as a bulk call and in the long form.
// Both must have the same replies and effects. c sets the scene, and caller calls the script. It
// returns how many of the calls needed no more than their shortcut.
func CompareBulk(t *testing.T, c, caller *redis.Client, seeds int) (shortcuts int) {
	for seed := range seeds {
		steps := randomCase(uint64(seed))
		long, bulk := play(t, c, caller, steps, Alone), play(t, c, caller, steps, Bulk)
		want, got := strings.Join(long.steps, "\n"), strings.Join(bulk.steps, "\n")
		require.True(t, matches(want, got, max(long.took, bulk.took)), "seed %d\nlong form:\n%s\nbulk:\n%s", seed, want, got)
		require.Equal(t, long.guard, bulk.guard, "seed %d: the guard field after\n%s", seed, got)
		shortcuts += bulk.shortcuts
	}
	return shortcuts
}

// dice draws the parts of a case.
type dice struct{ *rand.Rand }

// mostly returns the first choice, and one time in twelve any of the others.
func (d dice) mostly(usual string, others ...string) string {
	if d.IntN(12) > 0 {
		return usual
	}
	return others[d.IntN(len(others))]
}

// randomCase returns a scene, and one call of plain acquires or plain unlocks.
func randomCase(seed uint64) (steps []string) {
	d := dice{rand.New(rand.NewPCG(seed, 0))}
	unlocks, marker := d.IntN(2) == 0, []string{"m", ""}[d.IntN(2)]
	steps = []string{"SUBSCRIBE redlock:turn:@ann"}
	if stored := d.mostly(marker, "", "other", `"redlock/2 cleared run=r"`); stored != "" {
		steps = append(steps, "HSET redlock:node marker "+stored)
	}
	var requests []string
	for i := range 2 + d.IntN(5) {
		key, token, stripe := fmt.Sprint("k", i), fmt.Sprint("t", i), d.IntN(4)
		steps = append(steps, d.sceneOf(key, token, unlocks)...)
		key = d.mostly(key, key, key, "k0") // the same key twice, with different tokens
		if unlocks {
			requests = append(requests, fmt.Sprintf("unlock %s %s", key, token))
			continue
		}
		if counter := d.mostly("", "#9", "#700", "#702", "#900", "9000000000000000", "damaged"); counter != "" {
			steps = append(steps, fmt.Sprintf("HSET redlock:node %d %s", stripe, counter))
		}
		fence, place := d.mostly(fmt.Sprint("#", 700+i), "#700", "#1", "#0"), []string{"", "T1@bob", "T3@bob/12"}[d.IntN(3)]
		requests = append(requests, fmt.Sprintf("acquire %s %s fence=%s stripes=%d place=%s", key, token, fence, stripe, place))
	}
	requests[0] += fmt.Sprintf(" marker=%s last=%s", marker, d.mostly("60", "60", "-1"))
	return append(steps, strings.Join(requests, "\n+ "))
}

// sceneOf returns the commands that prepare a key. Mostly it has the token if held is set, and is
// free otherwise.
func (d dice) sceneOf(key, token string, held bool) (commands []string) {
	usual, unusual := "", "SET KEY TOKEN PX 30000"
	if held {
		usual, unusual = unusual, usual
	}
	for _, command := range []string{
		d.mostly(usual, unusual, "SET KEY theirs PX 30000", "SET KEY TOKENx", "SET KEY T2@ann PX 200", "SET KEY &readers PX 30000", "HSET KEY f v"),
		d.mostly("", "ZADD QUEUE T2 @ann", "ZADD QUEUE T2 @gone", "SET QUEUE foreign"),
	} {
		if command != "" {
			commands = append(commands, strings.NewReplacer("KEY", key, "TOKEN", token, "QUEUE", "redlock:queue:"+key).Replace(command))
		}
	}
	return commands
}
