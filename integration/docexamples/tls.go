package docexamples

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
)

// OpenMutualTLS returns a pool that trusts a private CA and shows a client certificate. It reads
// the files again for each connection.
func OpenMutualTLS(addrs []string, caFile, certFile, keyFile string, opts ...redlock.Option) (*redlock.Pool, error) {
	load := func() (*tls.Config, error) {
		ca, err := os.ReadFile(caFile)
		if err != nil {
			return nil, err
		}
		// With Go's default groups, a handshake can cost the server three times the CPU.
		groups := []tls.CurveID{tls.X25519MLKEM768, tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521}
		config := &tls.Config{RootCAs: x509.NewCertPool(), CurvePreferences: groups}
		if !config.RootCAs.AppendCertsFromPEM(ca) {
			return nil, fmt.Errorf("%s has no certificate", caFile)
		}
		cert, err := tls.LoadX509KeyPair(certFile, keyFile)
		config.Certificates = []tls.Certificate{cert}
		return config, err
	}
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		config, err := load()
		if err != nil {
			return nil, err
		}
		dialer := tls.Dialer{Config: config, NetDialer: &net.Dialer{Resolver: &net.Resolver{}}}
		return dialer.DialContext(ctx, network, addr)
	}
	first, err := load()
	if err != nil {
		return nil, err
	}
	var clients []*redis.Client
	for _, addr := range addrs {
		// Add any Username and Password.
		clients = append(clients, redis.NewClient(&redis.Options{Addr: addr, Dialer: dial, TLSConfig: first}))
	}
	return redlock.New(clients, opts...)
}
