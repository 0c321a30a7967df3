package reason

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheAdviceOnAHostNameCanBeFollowed(t *testing.T) {
	for advice, certificate := range map[string]*x509.Certificate{
		"subjectAltName":           {},
		"that its certificate has": {DNSNames: []string{"other.test"}},
		"set TLSConfig.ServerName": {IPAddresses: []net.IP{{127, 0, 0, 1}}},
	} {
		err := &tls.CertificateVerificationError{Err: certificate.VerifyHostname("redis.test")}
		require.ErrorContains(t, ExplainTLS(err), advice)
	}
}
