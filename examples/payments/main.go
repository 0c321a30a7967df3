// Payments is an HTTP service that moves money between accounts, under redlock and fencesql.
// Without flags it runs on embedded Redis servers and a temporary SQLite database. README.md
// describes its API.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/payments/ledger"
	"golang.org/x/sync/errgroup"
)

const (
	startTimeout   = 30 * time.Second
	readTimeout    = 5 * time.Second
	requestTimeout = 10 * time.Second
	// writeTimeout is so long that a request that times out still gets its 503.
	writeTimeout    = readTimeout + requestTimeout + time.Second
	shutdownTimeout = writeTimeout + time.Second
)

func main() {
	cfg, err := parseConfig(os.Args[1:], os.Getenv, os.Stderr)
	if errors.Is(err, flag.ErrHelp) {
		return
	} else if err != nil {
		fmt.Fprintln(os.Stderr, "payments:", err)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	listener, err := net.Listen("tcp", cfg.listen)
	if err == nil {
		err = run(ctx, cfg, listener, slog.New(slog.NewTextHandler(os.Stderr, nil)))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "payments:", err)
		os.Exit(1)
	}
}

// run serves until ctx ends. Then each part stops before what it depends on: requests and the
// outbox, batches, locks, the database.
func run(ctx context.Context, cfg config, listener net.Listener, log *slog.Logger) error {
	defer listener.Close()
	open := connect
	if cfg.demo() {
		log.Warn("running on embedded servers: all data is deleted on exit")
		open = embed
	}
	backend, err := open(cfg)
	if err != nil {
		return err
	}
	defer backend.close()

	locks, err := redlock.Open(backend.redis, redlock.WithTTL(cfg.lockTTL), redlock.WithRestartGuard(cfg.guard),
		redlock.WithFailover(cfg.failover), redlock.WithLogger(log))
	if err != nil {
		return err
	}
	defer locks.Close() // it logs what it could not release; those keys expire

	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	books, err := ledger.Open(starting, ledger.Config{Locks: locks, LockWait: cfg.lockWait, DB: backend.db, Dialect: backend.dialect, Log: log})
	if err != nil {
		return err
	}
	defer books.Close()

	send := toLog(log)
	if cfg.webhook != "" {
		send = toWebhook(cfg.webhook)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return serve(ctx, listener, newAPI(books, log), log) })
	group.Go(func() error {
		if err := books.SendOutbox(ctx, send); ctx.Err() == nil {
			return fmt.Errorf("outbox: %w", err)
		}
		return nil
	})
	return group.Wait()
}

// serve answers requests until ctx ends, and then lets those under way finish.
func serve(ctx context.Context, listener net.Listener, handler http.Handler, log *slog.Logger) error {
	server := &http.Server{
		Handler:        handler,
		ReadTimeout:    readTimeout,
		WriteTimeout:   writeTimeout,
		IdleTimeout:    2 * time.Minute,
		MaxHeaderBytes: 16 << 10,
		ErrorLog:       slog.NewLogLogger(log.Handler(), slog.LevelWarn),
	}
	defer server.Close()
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }() // ends with Shutdown
	log.Info("listening", "address", listener.Addr())
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	log.Info("shutting down")
	draining, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	return server.Shutdown(draining)
}
