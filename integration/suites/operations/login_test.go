package operations

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

// overTLS makes the servers speak TLS too, and returns their certificate and their addresses for
// that.
func overTLS(t *testing.T, r *Rig, clientCertificates string) (cert servers.Certificate, addrs []string) {
	if r.Server(0).RedisVersion() < 602 {
		servers.Differs(t, "TLS was not tested, as it cannot be turned on in a running server")
	}
	cert = servers.NewCertificate(t)
	for _, c := range r.Clients() {
		Eventually(t, "a port for TLS", func() error { // another may take it first
			free, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			require.NoError(t, free.Close())
			return c.Do(bg, "CONFIG", "SET", "tls-cert-file", cert.File, "tls-key-file", cert.KeyFile, "tls-ca-cert-file", cert.File,
				"tls-auth-clients", clientCertificates, "tls-port", free.Addr().(*net.TCPAddr).Port).Err()
		})
		addrs = append(addrs, "127.0.0.1:"+c.ConfigGet(bg, "tls-port").Val()["tls-port"])
	}
	return cert, addrs
}

func TestEverythingWorksOverTLS(t *testing.T) {
	for name, demand := range map[string]string{"the server's certificate": "no", "and the client's": "yes"} {
		t.Run(name, func(t *testing.T) {
			r := NewRig(t, Processes) // they can read the test's files
			cert, addrs := overTLS(t, r, demand)
			config := &tls.Config{RootCAs: cert.Roots}
			pool := func() *redlock.Pool {
				return r.PoolOn(r.NewClients(func(i int) redis.Options { return redis.Options{Addr: addrs[i], TLSConfig: config} }))
			}
			if demand == "yes" {
				// 1. A client without a certificate gets an error that says so.
				p := pool()
				for _, i := range All {
					Eventually(t, "the node says why", func() error {
						RequireNoQuorum(t, p, "a")
						return Contains(p.Stats().Nodes[i].Down, "tls: certificate required")
					})
				}
				pair, err := tls.LoadX509KeyPair(cert.File, cert.KeyFile)
				require.NoError(t, err)
				config = &tls.Config{RootCAs: cert.Roots, Certificates: []tls.Certificate{pair}}
			}
			p, rival := pool(), pool()
			Warm(t, p)
			Warm(t, rival)

			// 2. Lock, extend, and keep others out. Connections that are cut are replaced.
			l := MustLock(t, p)
			r.AwaitOwners(l, 5)
			r.KillConnections()
			RequireHeld(t, rival, "a")
			Succeeds(t, l.Extend(bg))
			Succeeds(t, l.Unlock(bg))
			l, err := rival.TryLock(bg, "a", redlock.WithTTL(3*time.Second))
			Succeeds(t, err)
			// A release on a new connection may come behind the lock, and the lock is topped up.
			r.AwaitOwners(l, 5)

			// 3. Renew, lose, and take again.
			AwaitRenewals(t, rival, 2)
			r.Freeze(Majority...)
			OnTime(t, AwaitLoss(t, l), Slack, "the report of the loss")
			scenario.RequireLost(t, l.Err(), redlock.LossSilence)
			r.Thaw(Majority...)
			Warm(t, p)
			Warm(t, rival)
			Succeeds(t, MustLock(t, rival).Unlock(bg))
		})
	}
}

func TestAServersCertificateIsChecked(t *testing.T) {
	r := NewRig(t, Processes)
	cert, addrs := overTLS(t, r, "no")

	// 1. The client of one node trusts another authority.
	roots := []*x509.CertPool{servers.NewCertificate(t).Roots, cert.Roots}
	p := r.PoolOn(r.NewClients(func(i int) redis.Options {
		return redis.Options{Addr: addrs[i], TLSConfig: &tls.Config{RootCAs: roots[min(i, 1)]}}
	}))
	require.NoError(t, MustLock(t, p).Unlock(bg))
	Eventually(t, "it says why", func() error { return Contains(p.Stats().Nodes[0].Down, "certificate") })

	// 2. With a URL alone the system's authorities decide, and none of them signed it. Reading them
	// may outlast a node timeout.
	p = r.PoolOf([]string{"rediss://" + addrs[0]})
	Eventually(t, "it says why", func() error { return Contains(RequireNoQuorum(t, p, "a").Error(), "certificate") })
}

// accounts is a StreamingCredentialsProvider whose users have their name as their password.
type accounts struct {
	mu        sync.Mutex // guards the fields below
	user      string
	listeners map[auth.CredentialsListener]bool
}

func (a *accounts) Subscribe(l auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.listeners[l] = true
	return auth.NewBasicCredentials(a.user, a.user), func() error {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.listeners, l)
		return nil
	}, nil
}

func (a *accounts) switchTo(user string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.user = user
	for l := range a.listeners {
		l.OnNext(auth.NewBasicCredentials(user, user))
	}
}

func TestALockOutlivesTheTokenItWasTakenWith(t *testing.T) {
	r := NewRig(t)
	for _, user := range []string{"earlier", "later"} {
		r.Do(All, "ACL", "SETUSER", user, "on", ">"+user, "~*", "+@all")
	}
	stream := &accounts{user: "earlier", listeners: map[auth.CredentialsListener]bool{}}
	p := r.PoolOn(r.NewClients(func(int) redis.Options { return redis.Options{StreamingCredentialsProvider: stream} }))
	Warm(t, p)
	l := MustLock(t, p)
	stream.switchTo("later")
	for _, s := range r.All() {
		Eventually(t, "the connection has the new user", func() error {
			return Contains(s.Client().ClientList(bg).Val(), "user=later")
		})
	}
	r.Do(All, "ACL", "DELUSER", "earlier")
	Succeeds(t, l.Extend(bg))
	Succeeds(t, l.Unlock(bg))
	r.Released() // Unlock waits only for a quorum
}
