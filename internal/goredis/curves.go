package goredis

import (
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"sync"
)

// withCheapKeyShare returns a config whose first message has a key share for X25519, unless config
// or the process's settings choose the key exchanges.
//
// By default, Go sends key shares for X25519MLKEM768 and P-384. A server with OpenSSL 3.0 takes the
// latter, which makes its handshake nearly three times as expensive, and it does all handshakes on
// one core. If the same groups are named explicitly, Go sends X25519 in the place of P-384.
func withCheapKeyShare(config *tls.Config) *tls.Config {
	if len(config.CurvePreferences) > 0 || !slices.Contains(defaultCurves(), tls.X25519) {
		return config
	}
	config = config.Clone()
	config.CurvePreferences = defaultCurves()
	return config
}

// defaultCurves returns the groups that Go offers in this process. They depend on GODEBUG and on
// FIPS mode, and only a ClientHello shows them.
var defaultCurves = sync.OnceValue(func() (curves []tls.CurveID) {
	client, server := net.Pipe()
	var hello sync.WaitGroup
	defer hello.Wait()
	defer server.Close()
	hello.Go(func() {
		defer client.Close()
		_ = tls.Client(client, &tls.Config{ServerName: "redlock"}).Handshake()
	})
	_ = tls.Server(server, &tls.Config{GetConfigForClient: func(sent *tls.ClientHelloInfo) (*tls.Config, error) {
		curves = sent.SupportedCurves
		return nil, errors.ErrUnsupported
	}}).Handshake()
	return curves
})
