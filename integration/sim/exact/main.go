// Command exact makes simulations repeatable to the bit. Go leaves a few things to chance: a select
// among ready cases, timers that fire at one moment, maps, math/rand, and slices of real time. The
// order of runnable goroutines also depends on how many turns any goroutine has had since the
// process began. exact writes copies of the runtime's files in which a bubble of testing/synctest
// has a generator and a run queue of its own, and a goroutine keeps its turn; and an overlay for go
// build that puts them in place. With one processor and no garbage collection, a bubble then
// depends neither on the machine's load nor on the bubbles before it.
//
//	go test -overlay "$(go run ./sim/exact DIR)" ./sim
//
// Where the runtime is not the one that it knows, it says so and the overlay is empty: a seed is
// then repeated nearly, but not to the bit.
package main

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
)

// change replaces a text that occurs once in a file of the standard library.
type change struct{ file, old, new string }

// before inserts a text.
func before(file, anchor, text string) change { return change{file, anchor, text + anchor} }

//go:embed bubble.go.txt
var bubble string

var changes = []change{
	before("runtime/synctest.go", "	total   int // total goroutines\n", "	chance  uint64\n"),
	before("runtime/synctest.go", "// changegstatus is called when", bubble+"\n"),

	// Chance. Maps go by the time and draw nothing, because a cache makes its maps only in the
	// first bubble that needs them.
	before("runtime/rand.go", "	mp := getg().m\n	c := &mp.chacha8\n", "	if bubble := getg().bubble; bubble != nil {\n		return mix64(uint64(bubble.now))\n	}\n"),
	{"internal/runtime/maps/runtime_alg.go", "key[i] = bootstrapRand()", "key[i] = uint64(i+1) * 0x9e3779b97f4a7c15"},
	{"runtime/select.go", "j := cheaprandn(uint32(norder + 1))", "j := uint32(draw() % uint64(norder+1))"},
	{"runtime/time.go", "t.rand = cheaprand()", "t.rand = uint32(draw())"},
	{"math/rand/rand.go", "runtime_rand runtime.rand", "runtime_rand runtime.draw"},
	{"math/rand/v2/rand.go", "runtime_rand runtime.rand", "runtime_rand runtime.draw"},

	// The run queue.
	before("runtime/synctest.go", "	bubble.now = synctestBaseTime\n", "	bubbleq.turns = 0\n"),
	before("runtime/proc.go", "	if !haveSysmon && next {\n", "	if usesBubbleQueue(gp) {\n		bubbleq.put(gp, next)\n		return\n	}\n"),
	before("runtime/proc.go", "	// Check the global runnable queue once in a while", "	if gp := bubbleq.get(); gp != nil {\n		return gp, false, false\n	}\n"),
	before("runtime/proc.go", "if preempted && sched.gcwaiting.Load() {\n", "if !preempted && usesBubbleQueue(gp) {\n		bubbleq.global.pushBack(gp)\n	} else "),

	// Real time.
	{"runtime/proc.go", "const forcePreemptNS = 10 * 1000 * 1000", "const forcePreemptNS = 1 << 60"},
	{"internal/sync/mutex.go", "starvationThresholdNs = 1e6", "starvationThresholdNs = 1 << 60"},
}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: exact DIR")
		os.Exit(2)
	}
	path, err := write(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, "exact:", err)
		os.Exit(1)
	}
	fmt.Println(path)
}

// write makes the files and the overlay in dir, and returns the overlay's path.
func write(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	texts := map[string]string{}
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", err
	}
	from := filepath.Join(strings.TrimSpace(string(root)), "src")
	for _, c := range changes {
		if texts[c.file] == "" {
			text, err := os.ReadFile(filepath.Join(from, c.file))
			if err != nil {
				return "", err
			}
			texts[c.file] = string(text)
		}
		if strings.Count(texts[c.file], c.old) != 1 {
			fmt.Fprintf(os.Stderr, "exact: %s of %s is not the one that is known: seeds are repeated nearly, not to the bit\n", c.file, runtime.Version())
			texts = nil
			break
		}
		texts[c.file] = strings.Replace(texts[c.file], c.old, c.new, 1)
	}
	replace := map[string]string{}
	for name, text := range texts {
		to := filepath.Join(dir, strings.ReplaceAll(name, "/", "-"))
		if err := os.WriteFile(to, []byte(text), 0o644); err != nil {
			return "", err
		}
		replace[filepath.Join(from, name)] = to
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, overlay, 0o644)
}
