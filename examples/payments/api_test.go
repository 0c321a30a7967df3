package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/payments/ledger"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// client calls the service at a base URL.
type client struct {
	t   *testing.T
	url string
}

type response struct {
	status     int
	body       string
	retryAfter string
}

func (c client) do(method, path, key, body string) response {
	c.t.Helper()
	request, err := http.NewRequest(method, c.url+path, strings.NewReader(body))
	require.NoError(c.t, err)
	request.Header.Set("Content-Type", "application/json")
	if key != "" {
		request.Header.Set("Idempotency-Key", key)
	}
	r, err := http.DefaultClient.Do(request)
	require.NoError(c.t, err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	require.NoError(c.t, err)
	return response{r.StatusCode, strings.TrimSpace(string(text)), r.Header.Get("Retry-After")}
}

func (c client) pay(key, from, to string, amount int) response {
	c.t.Helper()
	return c.do("POST", "/transfers", key, fmt.Sprintf(`{"from": %q, "to": %q, "amount": %d}`, from, to, amount))
}

func (c client) openAccounts() {
	c.t.Helper()
	require.Equal(c.t, http.StatusOK, c.do("PUT", "/accounts/alice", "", `{"opening_balance": 100}`).status)
	require.Equal(c.t, http.StatusOK, c.do("PUT", "/accounts/bob", "", `{}`).status)
}

func (c client) balance(id string) int64 {
	c.t.Helper()
	var a ledger.Account
	require.NoError(c.t, json.Unmarshal([]byte(c.do("GET", "/accounts/"+id, "", "").body), &a))
	require.Equal(c.t, id, a.ID)
	return a.Balance
}

// startAPI serves a ledger in which alice has 100 and bob has nothing.
func startAPI(t *testing.T) (client, *redlock.Pool, *redlocktest.Nodes) {
	t.Parallel()
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	backend, err := embed(config{})
	require.NoError(t, err)
	t.Cleanup(backend.close)
	nodes := redlocktest.Start(t, 3)
	locks, err := redlock.Open(nodes.URLs(), redlock.WithNodeTimeout(7*time.Second), redlock.WithLogger(nil))
	require.NoError(t, err)
	t.Cleanup(func() { _ = locks.Close() })
	books, err := ledger.Open(t.Context(), ledger.Config{Locks: locks, LockWait: 50 * time.Millisecond, DB: backend.db, Dialect: backend.dialect, Log: log})
	require.NoError(t, err)
	t.Cleanup(books.Close)
	server := httptest.NewServer(newAPI(books, log))
	t.Cleanup(server.Close)
	c := client{t, server.URL}
	c.openAccounts()
	return c, locks, nodes
}

func TestARepeatedRequestGetsTheFirstOutcome(t *testing.T) {
	c, _, _ := startAPI(t)
	booked := response{status: 201, body: `{"key":"1","from":"alice","to":"bob","amount":70,"status":"booked"}`}
	refused := response{status: 422, body: `{"key":"2","from":"alice","to":"bob","amount":70,"status":"insufficient_funds"}`}
	require.Equal(t, booked, c.pay("1", "alice", "bob", 70))
	require.Equal(t, refused, c.pay("2", "alice", "bob", 70))
	require.Equal(t, http.StatusCreated, c.pay("refund", "bob", "alice", 70).status)

	require.Equal(t, booked, c.pay("1", "alice", "bob", 70))
	require.Equal(t, refused, c.pay("2", "alice", "bob", 70))
	require.EqualValues(t, 100, c.balance("alice"))
}

func TestAKeyIsRefusedForAnotherTransfer(t *testing.T) {
	c, _, _ := startAPI(t)
	require.Equal(t, http.StatusCreated, c.pay("1", "alice", "bob", 10).status)
	require.Equal(t, http.StatusConflict, c.pay("1", "alice", "bob", 11).status)
	require.Equal(t, http.StatusConflict, c.pay("1", "bob", "alice", 10).status)
	require.EqualValues(t, 90, c.balance("alice"))
}

func TestAMalformedTransferChangesNothingAndLeavesItsKeyFree(t *testing.T) {
	c, _, _ := startAPI(t)
	bodies := []string{
		``, `null`, `[]`, `{`, `{}`, `{"from": "alice", "to": "bob"}`, `{"from": "alice", "to": "bob", "amount": 1} {}`,
		`{"from": "alice", "to": "alice", "amount": 1}`, `{"from": "alice", "to": "b\u0000", "amount": 1}`, `{"from": 1, "to": "bob", "amount": 1}`,
		`{"to": "bob", "amount": 1}`, `{"from": "alice", "amount": 1}`,
	}
	for _, amount := range []string{
		`0`, `-1`, `1.5`, `1e1`, `"1"`, `null`, `9007199254740992`, `9223372036854775808`, `1, "amount": 2`, `1, "Amount": 2`, `1, "currency": "EUR"`,
	} {
		bodies = append(bodies, `{"from": "alice", "to": "bob", "amount": `+amount+`}`)
	}
	for _, body := range bodies {
		assert.Equal(t, http.StatusBadRequest, c.do("POST", "/transfers", "key", body).status, body)
	}
	for _, key := range []string{"", "two words", "ü", strings.Repeat("x", 129)} {
		assert.Equal(t, http.StatusBadRequest, c.pay(key, "alice", "bob", 1).status, key)
	}
	assert.Equal(t, http.StatusRequestEntityTooLarge, c.pay("key", "alice", strings.Repeat("b", 100_000), 1).status)
	form, err := http.PostForm(c.url+"/transfers", nil)
	require.NoError(t, err)
	require.NoError(t, form.Body.Close())
	assert.Equal(t, http.StatusUnsupportedMediaType, form.StatusCode)

	require.Equal(t, http.StatusCreated, c.pay("key", "alice", "bob", 100).status)
}

func TestOpeningAnAccountAgainChangesNothing(t *testing.T) {
	c, _, _ := startAPI(t)
	require.Equal(t, http.StatusCreated, c.pay("1", "alice", "bob", 10).status)
	c.openAccounts()
	require.Equal(t, http.StatusConflict, c.do("PUT", "/accounts/alice", "", `{"opening_balance": 500}`).status)
	require.EqualValues(t, 90, c.balance("alice"))
}

func TestAMalformedAccountIsNotOpened(t *testing.T) {
	c, _, _ := startAPI(t)
	for id, opening := range map[string]string{"a": "-1", "b": "0.5", "c": "9007199254740992", "d%00": "1"} {
		assert.Equal(t, http.StatusBadRequest, c.do("PUT", "/accounts/"+id, "", `{"opening_balance": `+opening+`}`).status, id)
		assert.Equal(t, http.StatusNotFound, c.do("GET", "/accounts/"+id, "", "").status, id)
	}
}

func TestABusyAccountIsA503UntilItIsFree(t *testing.T) {
	c, locks, _ := startAPI(t)
	lock, err := locks.Lock(t.Context(), "account:bob")
	require.NoError(t, err)
	require.Equal(t, response{503, `{"error":"an account is busy; repeat the same request"}`, "1"}, c.pay("1", "alice", "bob", 10))
	require.NoError(t, lock.Unlock(t.Context()))
	require.Equal(t, http.StatusCreated, c.pay("1", "alice", "bob", 10).status)
}

func TestWithoutAQuorumTransfersAndReadinessAreA503(t *testing.T) {
	c, locks, nodes := startAPI(t)
	require.NoError(t, locks.Ready(t.Context()))
	require.Equal(t, http.StatusOK, c.do("GET", "/readyz", "", "").status)
	nodes.Node(0).Stop()
	nodes.Node(1).Stop()
	unavailable := response{503, `{"error":"temporarily unavailable; repeat the same request"}`, "1"}
	require.Equal(t, unavailable, c.pay("1", "alice", "bob", 10))
	require.Equal(t, unavailable, c.do("GET", "/readyz", "", ""))
	require.EqualValues(t, 100, c.balance("alice"))
}

// startService runs the whole service on embedded servers. stop begins the shutdown, and the
// channel gets its result.
func startService(t *testing.T, args ...string) (c client, stop func(), result <-chan error) {
	cfg, err := parseConfig(args, func(string) string { return "" }, io.Discard)
	require.NoError(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		defer close(done)
		done <- run(ctx, cfg, listener, slog.New(slog.NewTextHandler(t.Output(), nil)))
	}()
	t.Cleanup(func() { <-done })
	c = client{t, "http://" + listener.Addr().String()}
	c.openAccounts()
	return c, stop, done
}

func TestABookedTransferReachesTheWebhookAfterItsFailures(t *testing.T) {
	t.Parallel()
	statuses, bodies := make(chan int, 2), make(chan string, 3)
	statuses <- http.StatusInternalServerError
	statuses <- http.StatusFound
	close(statuses)
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
		if status, ok := <-statuses; ok {
			http.Redirect(w, r, "/elsewhere", status)
		}
	}))
	t.Cleanup(receiver.Close)
	c, _, _ := startService(t, "-webhook", receiver.URL, "-lock-wait", "10s")
	receipt := c.pay("1", "alice", "bob", 10)
	require.Equal(t, http.StatusCreated, receipt.status)
	for range 3 {
		require.Equal(t, "["+receipt.body+"]", <-bodies)
	}
}

func TestShutdownLetsATransferFinish(t *testing.T) {
	t.Parallel()
	c, stop, result := startService(t, "-lock-wait", "10s")
	addr := strings.TrimPrefix(c.url, "http://")
	conn, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	defer conn.Close()

	// "100 Continue" shows that the handler has begun.
	const body, begun = `{"from": "alice", "to": "bob", "amount": 1}`, "HTTP/1.1 100 Continue\r\n\r\n"
	fmt.Fprintf(conn, "POST /transfers HTTP/1.1\r\nHost: test\r\nIdempotency-Key: 1\r\nContent-Type: application/json\r\n"+
		"Expect: 100-continue\r\nContent-Length: %d\r\n\r\n", len(body))
	_, err = io.ReadFull(conn, make([]byte, len(begun)))
	require.NoError(t, err)
	stop()
	require.Eventually(t, func() bool {
		late, err := net.Dial("tcp", addr)
		return err != nil || late.Close() != nil
	}, time.Minute, 5*time.Millisecond, "new connections are still accepted")

	fmt.Fprint(conn, body)
	answer, err := io.ReadAll(conn)
	require.NoError(t, err)
	require.Contains(t, string(answer), "201 Created")
	require.NoError(t, <-result)
}

func TestRetryAfterCoversTheWaitOfRestartedServers(t *testing.T) {
	require.Equal(t, "45", retryAfter(&redlock.QuorumError{RetryAfter: 44100 * time.Millisecond}))
}
