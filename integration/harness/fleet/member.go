package fleet

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/redlock/redlock/integration/harness"
)

const (
	lockEvery = 5 * time.Second        // the pace of a locking pool
	turn      = 200 * time.Millisecond // for which a waiting pool keeps its lock, and then rests
	slowCall  = time.Second            // a call for a free lock that takes longer is a symptom
)

// member is one pool of a fleet, and how it has fared.
type member struct {
	pool pool // read-only

	mu       sync.Mutex // guards the fields below
	calls    Calls
	symptom  symptom   // the latest
	lastTurn time.Time // when a waiting pool last got its lock
}

// Calls counts calls. A lock and its unlock are one call.
type Calls struct {
	Made, Failed int
	Example      error // of a failure
}

// symptom is a sign that an event is not over.
type symptom struct {
	at  time.Time
	err error
}

// start takes the pool's first lock, which connects it.
func (m *member) start(ctx context.Context) {
	for m.lockFree(ctx) != nil && harness.Sleep(ctx, time.Second) {
	}
}

// keepLocking takes free locks until ctx ends, out of step with other pools.
func (m *member) keepLocking(ctx context.Context) {
	for pause := rand.N(lockEvery); harness.Sleep(ctx, pause); pause = lockEvery {
		_ = m.lockFree(ctx) // it is counted
	}
}

// keepWaiting takes turns at a resource with its rivals until ctx ends.
func (m *member) keepWaiting(ctx context.Context, resource string) {
	for harness.Sleep(ctx, turn) {
		m.count(m.pool.Wait(ctx, resource, func() {
			m.mu.Lock()
			m.lastTurn = time.Now()
			m.mu.Unlock()
			harness.Sleep(ctx, turn)
		}))
	}
}

// lockFree locks and unlocks a resource that nobody has used.
func (m *member) lockFree(ctx context.Context) error {
	began := time.Now()
	err := m.pool.Try(ctx, fmt.Sprint("free-", rand.Uint64()), func() {})
	if took := time.Since(began); took > slowCall {
		m.report(fmt.Errorf("a free lock took %v", took))
	}
	m.count(err)
	return err
}

func (m *member) count(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.calls.Made++
	if err != nil {
		m.calls.Failed++
		m.calls.Example = err
		m.symptom = symptom{time.Now(), err}
	}
}

func (m *member) report(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.symptom = symptom{time.Now(), err}
}

// examine looks at the pool's connections, and returns its latest symptom.
func (m *member) examine() symptom {
	if err := m.pool.CheckConnected(); err != nil {
		m.report(err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.symptom
}

func (m *member) hadTurnSince(since time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lastTurn.After(since)
}

func (m *member) takeCalls() Calls {
	m.mu.Lock()
	defer m.mu.Unlock()
	calls := m.calls
	m.calls = Calls{}
	return calls
}
