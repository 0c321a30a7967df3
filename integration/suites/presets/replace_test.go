//go:build linux

package presets

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestARollingDeployReplacesAnAddressAndIsRolledBack(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{3, 5} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			t.Parallel()
			if nodes > 3 {
				long(t)
			}
			r := newReplacement(t, nodes)
			r.run("One server", func(_ context.Context, w *harness.World) {
				r.deploy(w, r.after)
				if !testing.Short() {
					r.deploy(w, r.before)
				}
			})
		})
	}
}

func TestARollingDeployReplacesTheAddressOfADeadServer(t *testing.T) {
	t.Parallel()
	long(t)
	r := newReplacement(t, 3)
	r.run("One dead server", func(_ context.Context, w *harness.World) {
		restart, err := w.Begin(harness.Step{Fault: harness.Find("kill"), Nodes: []int{r.replaced}})
		require.NoError(t, err)
		r.deploy(w, r.after)
		require.NoError(t, restart())
	})
}

// replacement is a deployment with one more server, which is empty, and two lists that differ in
// their last address. Each list is nearer to another half of the shared servers, so simultaneous
// calls split those, and the last server decides.
type replacement struct {
	*deployment
	replaced      int
	before, after []string

	service *harness.Locks
	healed  time.Duration // the longest time from the end of a deploy until all nodes voted
}

func newReplacement(t *testing.T, nodes int) *replacement {
	f, spare := deployed(t, brief, nodes), deployed(t, brief, 1)
	f.found()
	r := &replacement{deployment: f, replaced: nodes - 1, before: slices.Clone(f.URLs), after: slices.Concat(f.URLs[:nodes-1], spare.URLs)}
	for i := range nodes / 2 {
		r.before[2*i], r.after[2*i+1] = f.detour(2*i), f.detour(2*i+1)
	}
	f.Nodes = append(f.Nodes, spare.Nodes...) // its keys are checked, too
	return r
}

// detour returns a URL by which requests take 2 ms longer to reach a node.
func (f *deployment) detour(node int) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(f.t, err)
	f.t.Cleanup(relay.Serve(l, relay.To(func() string { return f.addr(node) }), relay.Fixed(2*time.Millisecond)))
	return urlOf(l.Addr().String())
}

// run plays a script under four processes that begin with the old list. Beyond the usual checks,
// they may lose no lock and fail no call.
func (r *replacement) run(subject string, script harness.Script) {
	r.service = &harness.Locks{Clients: 4, Workers: 2, Resources: 4, Held: 25, URLs: r.before}
	evidence := harness.Record(r.t, r, script, r.service)
	summary := harness.Judge(r.t, evidence, judge.Complete())
	var lost, failed, timedOut []string
	for _, rec := range evidence.Records {
		switch text := fmt.Sprint(rec.Client, rec.Resources, " at ", rec.At-evidence.Began, ": ", rec.Text); {
		case rec.Kind == redlocktest.Lost:
			lost = append(lost, text)
		case rec.Kind != redlocktest.Failed, strings.Contains(rec.Text, context.Canceled.Error()):
			// A process that stops cancels its calls.
		case strings.HasPrefix(rec.Resources[0], judge.ProbePrefix) && strings.Contains(rec.Text, "no answer"):
			// TryLock does not ask again.
			timedOut = append(timedOut, text)
		default:
			failed = append(failed, text)
		}
	}
	assert.Empty(r.t, lost[:min(5, len(lost))], "%d locks were lost", len(lost))
	assert.Empty(r.t, failed[:min(5, len(failed))], "%d calls have failed", len(failed))
	assert.Empty(timing.Sensitive(r.t), timedOut[:min(5, len(timedOut))], "%d calls of TryLock have missed a node timeout", len(timedOut))
	r.t.Logf("RESULT: %s of %d: %s; %d calls failed beside %d held locks; all nodes voted %v after the last old process.",
		subject, len(r.before), summary.Result(), len(failed)+len(timedOut), r.service.Clients*r.service.Held, r.healed.Round(100*time.Millisecond))
}

// listsDiffer marks a deploy in the history. It may cost the vote of one node.
var listsDiffer = &harness.Fault{Name: "lists-differ", Effect: judge.TakesNode,
	Inject: func(*harness.World, harness.Step) (func() error, error) { return nil, nil }}

// deploy gives one process after the other a list, and returns once all its nodes vote. Both lists
// are in use for one and a half waits.
func (r *replacement) deploy(w *harness.World, list []string) {
	end, err := w.Begin(harness.Step{Fault: listsDiffer, Nodes: []int{r.replaced}})
	require.NoError(r.t, err)
	for client := range r.service.Clients {
		if client > 0 {
			w.AwaitCalm()
			time.Sleep(r.Wait() / 2)
		}
		require.NoError(r.t, r.service.Redeploy(client, list))
	}
	require.NoError(r.t, end())
	ended := time.Now()
	for client := range r.service.Clients - 1 { // the last one may be slow to start
		w.Await("all nodes vote", func() error { return r.service.AllVote(client) })
	}
	r.healed = max(r.healed, time.Since(ended))
	assert.Less(timing.Sensitive(r.t), time.Since(ended), 2*r.Wait(), "until all nodes vote")
	w.AwaitCalm()
}
