package docexamples

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
)

// OpenMutualTLS returns a pool that trusts a private CA and shows a client certificate.
func OpenMutualTLS(addrs []string, caFile, certFile, keyFile string, opts ...redlock.Option) (*redlock.Pool, error) {
	ca, err := os.ReadFile(caFile)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	if !config.RootCAs.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s has no certificate", caFile)
	}
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		// Each connection loads the files, so you can rotate them.
		cert, err := tls.LoadX509KeyPair(certFile, keyFile)
		return &cert, err
	}
	var clients []*redis.Client
	for _, addr := range addrs {
		// Add any Username and Password.
		clients = append(clients, redis.NewClient(&redis.Options{Addr: addr, TLSConfig: config}))
	}
	return redlock.New(clients, opts...)
}
