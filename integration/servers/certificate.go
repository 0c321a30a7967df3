package servers

import (
	"crypto/x509"
	"testing"
)

// Certificate is a self-signed certificate for 127.0.0.1, which servers and clients may show.
type Certificate struct {
	File, KeyFile string
	Roots         *x509.CertPool // trusts it
}

// NewCertificate returns a certificate whose files last as long as the test.
func NewCertificate(t testing.TB) Certificate {
	c := newCertificate(t)
	return Certificate{c.file, c.keyFile, c.roots}
}
