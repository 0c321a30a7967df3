//go:build linux

package network

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness/worker"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

const (
	// functionEnv has the library and the URLs of a function's process.
	functionEnv = "REDLOCK_NETWORK_FUNCTION"

	stopAfter     = 2 * time.Millisecond // from a function's reply
	stoppedFor    = 7 * time.Second      // longer than a dial may take
	laterRequests = 12
)

// playStopped sends requests to a function of each library. One request meets an outage, which ends
// while the processes are stopped. Only the later requests count.
func playStopped(t *testing.T, s *site) (costs [2]Cost) {
	var functions [2]*function
	for lib, library := range libraries {
		functions[lib] = startFunction(t, library, s.urls(lib, 0))
	}
	request := func() (calls [2]Calls) {
		var errs [2]error
		var serving sync.WaitGroup
		for lib, f := range functions {
			serving.Go(func() { calls[lib], errs[lib] = f.request() })
		}
		serving.Wait()
		require.Zero(t, errs)
		return calls
	}
	for _, c := range request() {
		require.Empty(t, c.Example, "before the event")
	}
	before := s.firewall.dials()

	time.Sleep(stoppedFor)
	s.firewall.drop(everything)
	request()
	s.firewall.heal()

	var sums [2]Calls
	for range laterRequests {
		time.Sleep(stoppedFor)
		for lib, c := range request() {
			sums[lib] = Sum(sums[lib], c)
		}
	}
	for lib, dials := range s.firewall.dials() {
		costs[lib] = Cost{Running: []Calls{sums[lib]}, Dials: dials - before[lib]}
	}
	return costs
}

// function is a process with one pool that runs only during a request, as on a serverless host.
type function struct {
	process  *os.Process
	requests io.Writer
	replies  *json.Decoder
}

// startFunction starts this program again, which must call [Main]. The process ends with the test.
func startFunction(t *testing.T, library worker.Library, urls []string) *function {
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), self)
	cmd.Env = append(os.Environ(), fmt.Sprint(functionEnv, "=", library, " ", strings.Join(urls, " ")))
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	requests, err := cmd.StdinPipe()
	require.NoError(t, err)
	replies, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test's ctx has killed it
	return &function{cmd.Process, requests, json.NewDecoder(replies)}
}

// request lets the process continue for one call, and stops it again.
func (f *function) request() (c Calls, err error) {
	if _, err := fmt.Fprintln(f.requests); err != nil {
		return c, err
	}
	if err := f.process.Signal(syscall.SIGCONT); err != nil {
		return c, err
	}
	if err := f.replies.Decode(&c); err != nil {
		return c, err
	}
	time.Sleep(stopAfter)
	return c, f.process.Signal(syscall.SIGSTOP)
}

// Main returns at once, unless this process is a function. Then it makes a call for each line of
// its input, and exits. Call it in TestMain.
func Main() {
	args := strings.Fields(os.Getenv(functionEnv))
	if len(args) == 0 {
		return
	}
	p, err := open(worker.Library(args[0]), args[1:], redlocktest.NewHistory().Client("function"))
	for requests := bufio.NewScanner(os.Stdin); err == nil && requests.Scan(); {
		err = json.NewEncoder(os.Stdout).Encode(p.lockFree(time.Now()))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "function:", err)
		os.Exit(1)
	}
	os.Exit(0)
}
