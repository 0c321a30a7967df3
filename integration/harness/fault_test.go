package harness

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// serverless returns a world whose nodes have no servers.
func serverless(t *testing.T) *World {
	return NewWorld(t, &Site{Nodes: slices.Repeat([]Node{single{}}, 5)})
}

// kindsOf returns the kind and the text of each record.
func kindsOf(w *World) (all []string) {
	for _, rec := range w.History.Records() {
		all = append(all, string(rec.Kind)+" "+rec.Text)
	}
	return all
}

func TestAFaultThatCouldNotBeDoneIsUndoneAndExcusesNothing(t *testing.T) {
	w, cannot, stuck := serverless(t), errors.New("cannot"), errors.New("stuck")
	failing := &Fault{Name: "failing", Inject: func(*World, Step) (func() error, error) { return func() error { return stuck }, cannot }}
	err := w.Inject(Step{Fault: failing, For: time.Hour})
	require.ErrorIs(t, err, cannot)
	require.ErrorIs(t, err, stuck)
	require.Empty(t, w.History.Records())
	require.Len(t, w.Notes().NotDone, 1)
	require.Len(t, w.Notes().NotMended, 1)
}

// An engine that stalls in the middle of a restart leaves a majority dead.
func TestAnAbortedFaultIsNotBlamedOnTheLibrary(t *testing.T) {
	abort := func() error { return errAborted }
	for name, inject := range map[string]Injector{
		"while it begins": func(*World, Step) (func() error, error) { return nil, abort() },
		"while it heals":  func(*World, Step) (func() error, error) { return abort, nil },
	} {
		t.Run(name, func(t *testing.T) {
			w := serverless(t)
			step := Step{Nodes: []int{0, 1, 2}, Fault: &Fault{Name: "f", Effect: takesMajority, Inject: inject}}
			require.ErrorIs(t, w.Inject(step), errAborted)
			require.Equal(t, []string{"fault f", "fault f", "fault f"}, kindsOf(w), "it is never healed")
			require.Equal(t, takesMajority, w.Notes().Effects["f"], "so it excuses failed calls")

			summary, err := w.evidence().Judge(judge.All())
			require.NoError(t, err)
			verdicts := map[string]judge.Verdict{}
			for _, v := range summary.Checks {
				verdicts[v.Name] = v
			}
			require.NotEmpty(t, verdicts["back"].NotLookedAt)
			require.Contains(t, verdicts["felt"].Broken, "f nodes [0 1 2]")
			require.True(t, verdicts["felt"].IsLate())

			w.T = skipped{t}
			require.ErrorIs(t, concurrently(1, func(int) error { _ = w.Inject(step); return nil }), errAborted,
				"a schedule ends before it can fail a test that waits for its second try")
		})
	}
}

// skipped is a test that a marked failure has ended.
type skipped struct{ testing.TB }

func (skipped) Skipped() bool { return true }
func (skipped) SkipNow()      { runtime.Goexit() }

func TestAFaultIsRecordedBeforeItsEffectsAndCountedOnce(t *testing.T) {
	w := serverless(t)
	require.NoError(t, w.Inject(Step{Nodes: []int{1, 3}, Fault: &Fault{Name: "f", Inject: func(*World, Step) (func() error, error) {
		w.History.Add(redlocktest.Record{Kind: redlocktest.NodeEvent, Text: "lost"})
		return nil, nil
	}}}))
	require.Equal(t, []string{"fault f", "fault f", "node lost", "healed f", "healed f"}, kindsOf(w))
	summary := Judge(t, w.evidence(), nil)
	require.Equal(t, map[string]int{"f": 1}, summary.Kinds)
	require.Zero(t, summary.Costly)
}

func TestAStepThatTakesLongerThanPlannedDelaysOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, began := serverless(t), time.Now()
		var injected []time.Duration
		slow := &Fault{Name: "slow", Inject: func(*World, Step) (func() error, error) {
			injected = append(injected, time.Since(began).Truncate(time.Minute))
			return func() error { time.Sleep(time.Minute); return nil }, nil
		}}
		var plan []Step
		for i := range 4 {
			plan = append(plan, Step{Fault: slow, ID: i, At: time.Duration(i) * time.Second, Nodes: []int{0}})
		}
		Random{Duration: 90 * time.Second}.carryOut(t.Context(), w, plan)
		require.Equal(t, []time.Duration{0, time.Minute}, injected)
		require.Len(t, w.Notes().LeftOut, 2)
	})
}

// A fault kills clients and starts successors. A client that had ended by itself before must still
// be reported.
func TestAProcessThatEndsByItselfIsNotMaskedByAKill(t *testing.T) {
	w := serverless(t)
	p := w.Spawn("c0", func(run int) *exec.Cmd {
		return exec.Command("sh", "-c", []string{"echo broken >&2; exit 2", "exec sleep 600"}[run])
	})
	<-p.current.Load().exited
	require.ErrorIs(t, p.Kill(), os.ErrProcessDone)
	for _, name := range []string{"freeze-client", "starve-client"} {
		require.ErrorIs(t, w.Inject(Step{Fault: Find(name), Processes: []int{0}, For: time.Hour}), os.ErrProcessDone, name)
	}
	require.NoError(t, p.Start())
	require.NoError(t, p.Kill())
	require.NoError(t, p.Stop())
	require.Equal(t, []string{"process 0 of c0 ended by itself: exit status 2: broken\n"}, w.Notes().Crashed)
	require.Equal(t, []string{"ended crashed", "ended killed"}, kindsOf(w))
}

// The kill is on its way, but the exit status shows that the process has ended for another reason.
func TestAKillThatComesTooLateIsNone(t *testing.T) {
	w := serverless(t)
	in := w.Spawn("c0", func(int) *exec.Cmd { return exec.Command("sleep", "600") }).current.Load()
	in.asked.Store(syscall.SIGKILL, nil)
	require.NoError(t, in.cmd.Process.Signal(syscall.SIGALRM))
	<-in.exited
	require.Len(t, w.Notes().Crashed, 1)
}

func TestAProcessThatDiesOfSIGTERMHasNotShutDown(t *testing.T) {
	w := serverless(t)
	require.NoError(t, w.Spawn("c0", func(int) *exec.Cmd { return exec.Command("sleep", "600") }).Stop())
	require.Len(t, w.Notes().Crashed, 1)
}

func TestWhatScriptsDoIsNobodysRequest(t *testing.T) {
	require.Equal(t, []any{"evalsha", "ab\"c", "1"}, heard(`+1700000000.123456 [0 127.0.0.1:4711] "evalsha" "ab\"c" "1"`+"\r\n"))
	require.Empty(t, heard(`+1700000000.123456 [0 lua] "evalsha" "x"`+"\r\n"))
	require.Empty(t, heard("+OK\r\n"))
}
