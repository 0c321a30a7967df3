package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"mime"
	"net/http"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/payments/ledger"
)

const (
	keyHeader    = "Idempotency-Key"
	maxBody      = 4 << 10
	readyTimeout = 900 * time.Millisecond // below the default timeout of a Kubernetes probe
)

var errNotJSON = errors.New("send the header Content-Type: application/json")

// api translates between HTTP and the ledger.
type api struct {
	books *ledger.Ledger
	log   *slog.Logger
}

// endpoint returns the status and body of its response, or an error.
type endpoint func(ctx context.Context, r *http.Request) (status int, body any, err error)

// problem is the body of a response to a request that has failed.
type problem struct {
	Error string `json:"error"`
}

func newAPI(books *ledger.Ledger, log *slog.Logger) http.Handler {
	a := api{books, log}
	mux := http.NewServeMux()
	mux.Handle("PUT /accounts/{id}", a.handle(a.openAccount))
	mux.Handle("GET /accounts/{id}", a.handle(a.account))
	mux.Handle("POST /transfers", a.handle(a.transfer))
	mux.Handle("GET /readyz", a.handle(a.ready))
	return http.MaxBytesHandler(mux, maxBody)
}

func (a api) openAccount(ctx context.Context, r *http.Request) (int, any, error) {
	var opening int64
	if err := decode(r, map[string]any{"opening_balance": &opening}); err != nil {
		return 0, nil, err
	}
	account, err := a.books.OpenAccount(ctx, r.PathValue("id"), opening)
	return http.StatusOK, account, err
}

func (a api) account(ctx context.Context, r *http.Request) (int, any, error) {
	account, err := a.books.Account(ctx, r.PathValue("id"))
	return http.StatusOK, account, err
}

func (a api) transfer(ctx context.Context, r *http.Request) (int, any, error) {
	t := ledger.Transfer{Key: r.Header.Get(keyHeader)}
	if err := decode(r, map[string]any{"from": &t.From, "to": &t.To, "amount": &t.Amount}); err != nil {
		return 0, nil, err
	}
	if len(r.Header.Values(keyHeader)) != 1 {
		return 0, nil, fmt.Errorf("%w: send one %s header, with a new value for each transfer", ledger.ErrInvalid, keyHeader)
	}
	receipt, err := a.books.Transfer(ctx, t)
	if receipt.Status != ledger.Booked {
		return http.StatusUnprocessableEntity, receipt, err
	}
	return http.StatusCreated, receipt, err
}

func (a api) ready(ctx context.Context, _ *http.Request) (int, any, error) {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	return http.StatusOK, map[string]bool{"ready": true}, a.books.Ready(ctx)
}

func (a api) handle(e endpoint) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
		defer cancel()
		status, body, err := e(ctx, r)
		if err != nil {
			status, body = a.explain(r, err)
		}
		if status == http.StatusServiceUnavailable {
			w.Header().Set("Retry-After", retryAfter(err))
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(body) // a client that misses its response repeats the request
	}
}

// retryAfter returns the seconds after which a request is worth repeating. After a restart of most
// Redis servers the pool knows that.
func retryAfter(err error) string {
	var wait time.Duration
	if failed, ok := errors.AsType[*redlock.QuorumError](err); ok {
		wait = failed.RetryAfter
	}
	return fmt.Sprint(int(wait.Seconds()) + 1)
}

// explain turns an error into a response. Whatever is not the client's mistake is a 503: the
// outcome is open, and it is safe to repeat the request. The cause goes only to the log, as it may
// name servers and other people's accounts.
func (a api) explain(r *http.Request, err error) (int, problem) {
	var tooLarge *http.MaxBytesError
	switch {
	case errors.As(err, &tooLarge):
		return http.StatusRequestEntityTooLarge, problem{fmt.Sprintf("the body must have at most %d bytes", maxBody)}
	case errors.Is(err, errNotJSON):
		return http.StatusUnsupportedMediaType, problem{err.Error()}
	case errors.Is(err, ledger.ErrInvalid):
		return http.StatusBadRequest, problem{err.Error()}
	case errors.Is(err, ledger.ErrNotFound):
		return http.StatusNotFound, problem{err.Error()}
	case errors.Is(err, ledger.ErrConflict):
		return http.StatusConflict, problem{err.Error()}
	case errors.Is(err, ledger.ErrBusy):
		return http.StatusServiceUnavailable, problem{"an account is busy; repeat the same request"}
	}
	if r.Context().Err() == nil {
		a.log.Warn("request failed", "route", r.Pattern, "error", err)
	}
	return http.StatusServiceUnavailable, problem{"temporarily unavailable; repeat the same request"}
}

// decode reads a JSON object into the variables that fields has for its names. Decoding into a
// struct would accept "Amount" beside "amount", or either of them twice, and a gateway that checks
// limits might see the other one.
func decode(r *http.Request, fields map[string]any) error {
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != "application/json" {
		return errNotJSON
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	in := json.NewDecoder(bytes.NewReader(body))
	if first, _ := in.Token(); first != json.Delim('{') || !json.Valid(body) {
		return fmt.Errorf("%w: the body must be one JSON object", ledger.ErrInvalid)
	}
	for in.More() {
		token, _ := in.Token()
		name, _ := token.(string)
		field, ok := fields[name]
		if !ok {
			return fmt.Errorf("%w: the field %q is unknown or repeated", ledger.ErrInvalid, name)
		}
		if in.Decode(field) != nil {
			return fmt.Errorf("%w: %s has the wrong type: accounts are strings, and amounts are integers up to %d, in cents",
				ledger.ErrInvalid, name, int64(ledger.MaxAmount))
		}
		delete(fields, name)
	}
	return nil
}
