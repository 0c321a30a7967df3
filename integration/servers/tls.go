package servers

import (
	"strconv"
	"testing"
)

// StartTLS starts a process that also listens for TLS, and returns it with that host:port. As a
// replica or a Sentinel, it uses TLS and announces that port. [Server.Client] needs no TLS.
func StartTLS(t testing.TB, cert Certificate, opts ...Option) (s *Server, addr string) {
	t.Helper()
	port := ReservePort(t)
	own := []Option{WithProvider(NeedsProcesses(t)), WithArgs(cert.serverArgs(port)...)}
	return Start(t, 1, append(own, opts...)...).Server(0), loopback(port)
}

// serverArgs returns the arguments with which redis-server shows the certificate on a port.
func (c Certificate) serverArgs(port int) []string {
	return []string{
		"--tls-port", strconv.Itoa(port), "--tls-cert-file", c.File, "--tls-key-file", c.KeyFile,
		"--tls-ca-cert-file", c.File, "--tls-auth-clients", "no", "--tls-replication", "yes",
	}
}
