package payments

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock/examples/payments/ledger"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	customers = 200
	// patience is for one request. Without it, all clients could end up waiting for a paused
	// process.
	patience = 3 * time.Second

	// Balances are small, so that many transfers are refused, and a stale read soon overdraws an
	// account.
	opening    = 100
	maxAmount  = 60
	hotAccount = "shop"
	allMoney   = opening * (customers + 1)
)

// load is the clients of a service.
type load struct {
	t       testing.TB
	service *Service
	http    *http.Client
	ending  atomic.Bool
	running sync.WaitGroup

	mu       sync.Mutex                // guards receipts
	receipts map[string]ledger.Receipt // the first that a client got for each key
}

// startLoad opens the accounts and starts the clients. They end with stop, or with the test.
func startLoad(s *Service) *load {
	t := s.w.T
	l := &load{t: t, service: s, receipts: map[string]ledger.Receipt{}}
	l.http = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: s.Clients}}
	accounts := []string{hotAccount}
	for i := range customers {
		accounts = append(accounts, customer(i))
	}
	for _, id := range accounts {
		status, _, err := l.send(t.Context(), 0, "PUT", "/accounts/"+id, "", fmt.Sprintf(`{"opening_balance": %d}`, opening))
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, status)
	}
	for i := range s.Clients {
		l.running.Go(func() { l.client(i, rand.New(rand.NewPCG(s.w.Seed, uint64(i)))) })
	}
	t.Cleanup(l.running.Wait)
	return l
}

func customer(i int) string { return fmt.Sprint("customer", i) }

// settled returns how many transfers have an outcome.
func (l *load) settled() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.receipts)
}

// stop lets each client finish its transfer.
func (l *load) stop() {
	l.ending.Store(true)
	l.running.Wait()
}

// client has a process of its own, so that a paused one does not collect all clients. It turns to
// the next for a repetition.
func (l *load) client(id int, random *rand.Rand) {
	for n := 0; !l.ending.Load() && l.t.Context().Err() == nil; n++ {
		time.Sleep(l.service.Pause)
		t := drawTransfer(random, fmt.Sprint(id, "-", n))
		switch dice := random.IntN(100); {
		case dice < 10:
			l.hangUp(id, t, time.Duration(random.IntN(20_000))*time.Microsecond)
			if dice < 8 {
				l.insist(id+1, t)
			}
		case dice < 15: // the same request at two processes at once
			conflicts := l.insistOnBoth(id, t, t)
			assert.Zero(l.t, conflicts, "%v conflicts with itself", t)
		case dice < 18: // one key for two transfers at once, mostly under different locks
			other := drawTransfer(random, t.Key)
			conflicts := l.insistOnBoth(id, t, other)
			assert.Less(l.t, conflicts, 2, "%v and %v both conflict, but their key is new", t, other)
			if conflicts == 1 {
				l.service.tally.add(keyReused)
			}
		default:
			assert.False(l.t, l.insist(id, t), "%v conflicts, but its key is new", t)
		}
	}
}

// drawTransfer returns a payment to the hot account, one from it, or one between customers.
func drawTransfer(random *rand.Rand, key string) ledger.Transfer {
	from := random.IntN(customers)
	to := (from + 1 + random.IntN(customers-1)) % customers
	t := ledger.Transfer{Key: key, From: customer(from), To: customer(to), Amount: 1 + random.Int64N(maxAmount)}
	switch dice := random.IntN(100); {
	case dice < 45:
		t.To = hotAccount
	case dice < 90:
		t.From = hotAccount
	case dice == 99:
		t.To = "mistyped"
	}
	return t
}

// hangUp cancels a request some time after it was sent, unless it is answered first.
func (l *load) hangUp(process int, t ledger.Transfer, after time.Duration) {
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
	defer cancel()
	trace := &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { time.AfterFunc(after, cancel) }}
	if _, err := l.transfer(httptrace.WithClientTrace(ctx, trace), process, t); errors.Is(err, context.Canceled) {
		l.service.tally.add(requestCancelled)
	}
}

// insistOnBoth returns how many of two simultaneous transfers end in a conflict.
func (l *load) insistOnBoth(process int, a, b ledger.Transfer) (conflicts int) {
	results := make(chan bool)
	go func() { results <- l.insist(process, a) }()
	go func() { results <- l.insist(process+1, b) }()
	for range 2 {
		if <-results {
			conflicts++
		}
	}
	return conflicts
}

// insist repeats a transfer until it has an outcome, and returns whether that is a conflict.
func (l *load) insist(process int, t ledger.Transfer) (conflict bool) {
	ctx, cancel := context.WithTimeout(l.t.Context(), 2*time.Minute+10*l.service.w.TTL)
	defer cancel()
	for ; ctx.Err() == nil; process++ {
		attempt, cancel := context.WithTimeout(ctx, patience)
		status, err := l.transfer(attempt, process, t)
		cancel()
		if err == nil && status != http.StatusServiceUnavailable {
			return status == http.StatusConflict
		}
		time.Sleep(20 * time.Millisecond)
	}
	assert.Error(l.t, l.t.Context().Err(), "%v never got an outcome", t)
	return false
}

// transfer sends one request, and keeps the receipt if it gets one.
func (l *load) transfer(ctx context.Context, process int, t ledger.Transfer) (status int, err error) {
	began := l.service.w.History.Now()
	status, body, err := l.send(ctx, process, "POST", "/transfers", t.Key, fmt.Sprintf(`{"from":%q,"to":%q,"amount":%d}`, t.From, t.To, t.Amount))
	if err != nil || status == http.StatusServiceUnavailable || status == http.StatusConflict {
		return status, err
	}
	var r ledger.Receipt
	assert.NoError(l.t, json.Unmarshal(body, &r))
	assert.Equal(l.t, t, r.Transfer, "status %d: %s", status, body)
	assert.Equal(l.t, r.Status == ledger.Booked, status == http.StatusCreated, "status %d: %s", status, body)

	l.service.instance(process).served.Store(int64(began))

	l.mu.Lock()
	defer l.mu.Unlock()
	if first, ok := l.receipts[t.Key]; ok {
		assert.Equal(l.t, first, r, "one key has two outcomes")
	} else {
		l.receipts[t.Key] = r
	}
	return status, nil
}

func (l *load) send(ctx context.Context, process int, method, path, key, body string) (int, []byte, error) {
	url, err := l.service.instance(process).url()
	if err != nil {
		return 0, nil, err
	}
	request, err := http.NewRequestWithContext(ctx, method, url+path, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Idempotency-Key", key)
	response, err := l.http.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	return response.StatusCode, answer, err
}
