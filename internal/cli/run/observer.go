package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// observer turns the pool's events into messages, and remembers why the lock is not renewed.
type observer struct {
	log     *cli.Logger // read-only, like the others of this group
	waits   bool        // the user wants to wait for the lock
	skips   bool        // but only for the nodes, and not for a holder
	endless bool        // and with no limit, although somebody waits for the exit code
	states  *stateLog   // of lead, which reports its wait there; nil for run

	mu          sync.Mutex              // guards the fields below
	giveUp      context.CancelCauseFunc // see onRefusal
	denial      error                   // why the last attempt to acquire failed
	hopeUntil   time.Time               // see noteDenialLocked
	renewalErr  error                   // why the last renewals failed; nil after a success
	lastMessage time.Time               // when the last "waiting" message was written
}

func (o *observer) callbacks() redlock.Observer {
	return redlock.Observer{
		Denied:        o.denied,
		Renewed:       func(redlock.Event) { o.noteRenewal(nil) },
		RenewalFailed: func(ev redlock.Event) { o.noteRenewal(ev.Err) },
		Warning:       o.warning,
	}
}

// warning passes on what concerns the nodes and the settings. A warning about one lock is advice
// for the Go code that holds it, and that code is ours: stallWatch says the same in terms of the
// job.
//
// Advice on the number of nodes and the length of the guard is the same at every start, and cron
// would mail it each time. So run gives it only on a terminal.
func (o *observer) warning(ev redlock.Event) {
	isAdvice := errors.As(ev.Err, new(reason.Advice))
	isRead := o.states != nil || o.log.OnTerminal()
	switch {
	case len(ev.Resources) > 0, isAdvice && !isRead:
	case ev.Node != "" && !strings.Contains(ev.Err.Error(), ev.Node):
		o.log.Warn(fmt.Errorf("node %s: %s", ev.Node, cli.Reason(ev.Err)))
	default:
		o.log.Warn(ev.Err)
	}
}

// onRefusal sets what ends the wait if the nodes refuse this client, as when they belong to clients
// with other settings. With nil the wait goes on.
func (o *observer) onRefusal(giveUp context.CancelCauseFunc) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.giveUp = giveUp
}

// denied says once a minute what the lock is held by, or which nodes fail. If another client holds
// the lock, it says so only on a terminal, or if its key never expires.
func (o *observer) denied(ev redlock.Event) {
	o.mu.Lock()
	defer o.mu.Unlock() // neither giveUp nor a detached log blocks
	isHeld, isHopeless := errors.Is(ev.Err, redlock.ErrHeld), o.noteDenialLocked(ev.Err)
	switch {
	case o.giveUp != nil && (errors.Is(ev.Err, redlock.ErrSettings) || isHopeless && o.endless):
		o.giveUp(ev.Err)
	case errors.Is(ev.Err, context.DeadlineExceeded), errors.Is(ev.Err, context.Canceled):
		// The wait is over, and its error says the same.
	case o.states != nil:
		o.states.denied(ev.Err)
	case !o.waits, isHeld && o.skips, isHeld && !o.log.OnTerminal() && wayOut(ev.Err) == "":
	case o.lastMessage.IsZero(), time.Since(o.lastMessage) >= time.Minute:
		o.lastMessage = time.Now()
		o.log.Notef("waiting: %s%s", cli.Explain(ev.Err), wayOut(ev.Err))
	}
}

// rotationTime is how long a wait outlasts rejections that begin in its course: the files with
// passwords and certificates may be rotated a little later than the servers.
const rotationTime = time.Minute

// noteDenialLocked notes why an attempt has failed. It returns whether a further wait is hopeless,
// because the nodes have rejected this client from the start, or for rotationTime.
func (o *observer) noteDenialLocked(err error) (isHopeless bool) {
	if o.denial != nil && !needsOperator(o.denial) {
		o.hopeUntil = time.Now().Add(rotationTime)
	}
	o.denial = err
	return needsOperator(err) && time.Now().After(o.hopeUntil)
}

// needsOperator returns whether no quorum is left without the nodes that fail until somebody changes
// a password, a certificate, a server's settings or the list of nodes.
func needsOperator(err error) bool {
	var denial *redlock.QuorumError
	if !errors.As(err, &denial) {
		return false
	}
	others := denial.Granted
	for _, n := range denial.Nodes {
		if !reason.IsRejection(n.Err) && !errors.As(n.Err, new(reason.Explained)) && !errors.Is(n.Err, serverinfo.WritableReplica) {
			others++
		}
	}
	return len(denial.Nodes) > 0 && others < denial.Need
}

// obstacle says in a few words what keeps us from the lock.
func (o *observer) obstacle(nodes []redlock.NodeStats) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	votes := 0
	for _, n := range nodes {
		if n.Votes {
			votes++
		}
	}
	var denial *redlock.QuorumError
	switch {
	case votes <= len(nodes)/2, !errors.As(o.denial, &denial), !errors.Is(denial, redlock.ErrHeld):
		return cmp.Or(cli.DescribeVotes(nodes), "no quorum yet")
	case denial.Holder == nil, denial.Holder.Label == "":
		return "held by another client"
	}
	return "held by " + strconv.Quote(denial.Holder.Label)
}

// noteRenewal keeps the error of the first renewal that failed. Later renewals ask only the nodes
// that still answer, so their errors say less.
func (o *observer) noteRenewal(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err == nil || o.renewalErr == nil {
		o.renewalErr = err
	}
}

func (o *observer) renewalError() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.renewalErr
}
