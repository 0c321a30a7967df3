//go:build linux

package service

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/stretchr/testify/assert"
)

// requestKind is the path of a request, and the beginning of its key.
type requestKind string

const (
	withdrawal requestKind = "withdrawal"
	statement  requestKind = "statement"
	transfer   requestKind = "transfer"
)

var requestKinds = []requestKind{withdrawal, statement, transfer}

const (
	clients      = 6
	payees       = 3
	mostRequests = 10_000 // of each client
)

// post sends a request on a connection of its own, and returns the status of the answer.
func post(addr, path string, form url.Values) (status int, err error) {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	answer, err := client.PostForm("http://"+addr+"/"+path, form)
	if err != nil {
		return 0, err
	}
	return answer.StatusCode, answer.Body.Close()
}

// startLoad starts the clients. Like a load balancer, each tries another process if it gets no
// answer, and repeats a request that has failed. stop returns when all requests have succeeded.
func startLoad(t *testing.T, addrs []string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for c := range clients {
		running.Go(func() {
			kind := requestKinds[c%len(requestKinds)]
			for n := 0; n < mostRequests && harness.Sleep(ctx, 20*time.Millisecond); n++ {
				form := url.Values{"key": {fmt.Sprint(kind, c, "-", n)},
					"payer": {fmt.Sprint("payer", rand.N(payers))}, "payee": {fmt.Sprint("payee", rand.N(payees))}}
				err := harness.Poll(time.Minute, func() error {
					status, err := post(addrs[rand.N(len(addrs))], string(kind), form)
					if err == nil && status != http.StatusOK {
						return fmt.Errorf("status %d", status)
					}
					return err
				})
				if !assert.NoError(t, err, "the answer to %v", form) {
					return
				}
			}
		})
	}
	return func() { cancel(); running.Wait() }
}
