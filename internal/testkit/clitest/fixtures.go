package clitest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// EmptyNodes starts nodes that have lost their data, so that nobody can tell them from new ones.
func EmptyNodes(t *testing.T, n int) *redlocktest.Nodes {
	t.Helper()
	ns := redlocktest.Start(t, n)
	for _, node := range ns.All() {
		node.FlushAll()
	}
	return ns
}

// SetAll sets a key on every node.
func SetAll(ns *redlocktest.Nodes, key, value string, ttl time.Duration) {
	for _, n := range ns.All() {
		n.Set(key, value, ttl)
	}
}

// List returns the value of --nodes.
func List(ns *redlocktest.Nodes) string { return strings.Join(ns.URLs(), ",") }

// RunTrue returns the arguments of redlock run for a command that does nothing.
func RunTrue(keysAndFlags string) []string { return strings.Fields("run " + keysAndFlags + " -- true") }

// WriteScript writes a program while nothing is forked: a child that another test starts at that
// moment would inherit the open file, and until it has become its own program nobody could run this
// one ("text file busy").
func WriteScript(t *testing.T, path, text string) {
	t.Helper()
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o755))
}

// TempFile writes lines to a new file, and returns its path.
func TempFile(t *testing.T, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600))
	return path
}

func ReadFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

// IssueCertificate writes a certificate for 127.0.0.1 that is its own authority, and its key. It
// returns their paths.
func IssueCertificate(t *testing.T, end time.Time) cli.TLSFiles {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	cert := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: end, IsCA: true,
		BasicConstraintsValid: true, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, &key.PublicKey, key)
	require.NoError(t, err)
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	write := func(kind string, der []byte) string {
		return TempFile(t, string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
	}
	return cli.TLSFiles{CACert: write("CERTIFICATE", der), Cert: write("CERTIFICATE", der), Key: write("PRIVATE KEY", secret)}
}
