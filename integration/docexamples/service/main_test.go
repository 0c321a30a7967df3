//go:build linux

package service

import (
	"context"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

const shutdownLimit = time.Minute

// main is that of docs/patterns.md.
func main() {
	pool, err := openPool()
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	var background sync.WaitGroup
	failed := make(chan error, 2)
	background.Go(func() {
		if err := runJobs(ctx, pool); err != nil {
			failed <- err
		}
	})
	server := &http.Server{Addr: os.Getenv("ADDR"), Handler: routes(pool, &background)}
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err = <-failed:
	case <-ctx.Done():
	}

	stop()
	limit, cancel := context.WithTimeout(context.Background(), shutdownLimit)
	defer cancel()
	err = errors.Join(err, server.Shutdown(limit)) // first the requests
	idle, done := context.WithCancel(limit)
	go func() { background.Wait(); done() }()
	// Then wait for the jobs and background work.
	<-idle.Done()
	if err = errors.Join(err, limit.Err(), pool.Shutdown(limit)); err != nil { // the pool last
		log.Fatal(err)
	}
}
