// Package sentinel reaches the master that Redis Sentinels name.
package sentinel

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/redlock/redlock/internal/reason"
)

const (
	// defaultDialTimeout is that of go-redis.
	defaultDialTimeout = 5 * time.Second
	// stragglerWait is how long the other Sentinels get after the first answer, which may come from one that missed a failover.
	stragglerWait = 50 * time.Millisecond
)

// Options returns options whose Dialer asks o's Sentinels for the master, and dials it. Nothing is kept between dials, so nothing needs
// closing. Their Addr is only a name: master@first-sentinel. They always lead to the master, whatever o says about replicas.
func Options(o *redis.FailoverOptions) *redis.Options {
	g := group{*o}
	g.SentinelAddrs = slices.Clone(o.SentinelAddrs)
	if g.DialTimeout <= 0 {
		g.DialTimeout = defaultDialTimeout
	}
	name := g.MasterName
	if len(g.SentinelAddrs) > 0 {
		name += "@" + g.SentinelAddrs[0]
	}
	return &redis.Options{
		Network: "tcp", Addr: name, Dialer: g.dialMaster, DialTimeout: g.DialTimeout, TLSConfig: g.TLSConfig,
		ReadTimeout: g.ReadTimeout, WriteTimeout: g.WriteTimeout,
		ClientName: g.ClientName, OnConnect: g.OnConnect, DB: g.DB, Username: g.Username, Password: g.Password,
		CredentialsProvider: g.CredentialsProvider, CredentialsProviderContext: g.CredentialsProviderContext,
		StreamingCredentialsProvider: g.StreamingCredentialsProvider,
		MaintNotificationsConfig:     noNotifications(),
	}
}

// noNotifications also keeps go-redis from looking Addr up in the DNS.
func noNotifications() *maintnotifications.Config {
	return &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
}

// group is a master and the Sentinels that watch it.
type group struct{ redis.FailoverOptions }

func (g *group) dialMaster(ctx context.Context, _, _ string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, g.DialTimeout)
	defer cancel()
	addr, err := g.master(ctx)
	if err != nil {
		return nil, err
	}
	return g.dial(ctx, addr)
}

// master asks all Sentinels at once. It returns the address that a majority names, or else the one named most often within stragglerWait
// of the first answer. Its goroutines have ended by then.
func (g *group) master(ctx context.Context) (string, error) {
	type answer struct {
		sentinel int
		master   string
		err      error
	}
	answers := make(chan answer, len(g.SentinelAddrs))
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	for i, addr := range g.SentinelAddrs {
		asking.Go(func() {
			master, err := g.ask(ctx, addr)
			answers <- answer{i, master, err}
		})
	}

	votes, best := map[string]int{}, ""
	failures := make([]string, len(g.SentinelAddrs))
	for range g.SentinelAddrs {
		a := <-answers
		if a.err != nil {
			failures[a.sentinel] = g.SentinelAddrs[a.sentinel] + ": " + g.explain(a.err)
			continue
		}
		if best == "" {
			defer time.AfterFunc(stragglerWait, cancel).Stop()
		}
		if votes[a.master]++; votes[a.master] > votes[best] {
			best = a.master
		}
		if votes[best] > len(g.SentinelAddrs)/2 {
			break
		}
	}
	if best == "" {
		return "", reason.Format("no Sentinel names the master %q (%s)", g.MasterName, cmp.Or(strings.Join(failures, "; "), "none is given"))
	}
	return best, nil
}

// ask returns the master's address according to one Sentinel.
func (g *group) ask(ctx context.Context, addr string) (master string, err error) {
	defer func() {
		if recover() != nil { // a parser fed with nonsense
			err = reason.Unexpected
		}
		if err != nil && ctx.Err() != nil {
			err = ctx.Err() // a closed connection is but its effect
		}
	}()
	nc, err := g.dial(ctx, addr)
	if err != nil {
		return "", err
	}
	defer nc.Close()
	defer context.AfterFunc(ctx, func() { _ = nc.Close() })() // go-redis does not heed cancellation
	c := redis.NewSentinelClient(&redis.Options{
		Addr: addr, Dialer: func(context.Context, string, string) (net.Conn, error) { return nc, nil },
		Username: g.SentinelUsername, Password: g.SentinelPassword, Protocol: 2, DisableIdentity: true,
		MaxRetries: -1, PoolSize: 1, ReadTimeout: -1, ReadBufferSize: 4096, WriteBufferSize: 4096, MaintNotificationsConfig: noNotifications(),
	})
	defer c.Close()
	hostPort, err := c.GetMasterAddrByName(context.WithoutCancel(ctx), g.MasterName).Result()
	switch {
	case err != nil:
		return "", err
	case len(hostPort) != 2 || hostPort[0] == "":
		return "", reason.Unexpected
	}
	return net.JoinHostPort(hostPort[0], hostPort[1]), nil
}

// explain says why a Sentinel named no master, and what to do.
func (g *group) explain(err error) string {
	switch text := err.Error(); {
	case errors.Is(err, redis.Nil):
		return "it watches no master of that name; check master_name"
	case strings.Contains(text, "NOAUTH"), strings.Contains(text, "WRONGPASS"):
		return "it refuses the login; the Sentinels' user and password go before the @ of the URL, and the master's into ?username= and ?password="
	case strings.HasPrefix(text, "ERR unknown command"):
		return "it is not a Sentinel; give the Sentinels' addresses, usually with port 26379"
	}
	return reason.WithoutSecrets(reason.Of(err), g.SentinelPassword).Error()
}

// dial connects to a Sentinel or the master. Unlike go-redis' dialer, it heeds ctx during the TLS handshake.
func (g *group) dial(ctx context.Context, addr string) (net.Conn, error) {
	switch {
	case g.Dialer != nil:
		return g.Dialer(ctx, "tcp", addr)
	case g.TLSConfig != nil:
		return (&tls.Dialer{Config: g.TLSConfig}).DialContext(ctx, "tcp", addr)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}
