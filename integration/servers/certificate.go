package servers

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Certificate is a self-signed certificate for 127.0.0.1, which servers and clients may show.
type Certificate struct {
	File, KeyFile string
	Roots         *x509.CertPool // trusts it
}

// NewCertificate returns a certificate whose files last as long as the test.
func NewCertificate(t testing.TB) Certificate { return NewCertificateFor(t, 24*time.Hour) }

// NewCertificateFor is NewCertificate with the time until it expires, which may be negative.
func NewCertificateFor(t testing.TB, validity time.Duration) Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	return selfSign(t, key, "cluster", validity)
}

// NewNamedCertificate is NewCertificate with a common name. A server tells the certificates that it
// trusts apart by their names.
func NewNamedCertificate(t testing.TB, name string) Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	return selfSign(t, key, name, 24*time.Hour)
}

// NewRSACertificate is NewCertificate with an RSA key, which makes handshakes costly for a server.
func NewRSACertificate(t testing.TB, bits int) Certificate {
	key, err := rsa.GenerateKey(rand.Reader, bits)
	require.NoError(t, err)
	return selfSign(t, key, "cluster", 24*time.Hour)
}

func selfSign(t testing.TB, key crypto.Signer, name string, validity time.Duration) Certificate {
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(validity), IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)

	dir := t.TempDir()
	c := Certificate{filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), x509.NewCertPool()}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	c.Roots.AppendCertsFromPEM(text)
	require.NoError(t, os.WriteFile(c.File, text, 0o600))
	require.NoError(t, os.WriteFile(c.KeyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}), 0o600))
	return c
}
