//go:build linux || darwin

package cli_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/cli/admin"
	"github.com/redlock/redlock/internal/cli/clitest"
	"github.com/redlock/redlock/internal/cli/drill"
	"github.com/redlock/redlock/internal/cli/run"
	"github.com/redlock/redlock/internal/relay"
	"github.com/redlock/redlock/redlocktest"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) { clitest.Main(m, run.Commands, admin.Commands, drill.Commands) }

func TestTheManualNamesEveryFlag(t *testing.T) {
	page, s := clitest.ReadFile(t, "../../docs/command.md"), cli.Streams{}
	for _, cmd := range slices.Concat(run.Commands(s), admin.Commands(s), drill.Commands(s)) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			assert.True(t, regexp.MustCompile("`--"+f.Name+"[` ]").MatchString(page), "%s --%s", cmd.Name(), f.Name)
		})
	}
}

// issue writes a certificate for 127.0.0.1 that is its own authority, and its key. It returns their paths.
func issue(t *testing.T, end time.Time) cli.TLSFiles {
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
		return clitest.TempFile(t, string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
	}
	return cli.TLSFiles{CACert: write("CERTIFICATE", der), Cert: write("CERTIFICATE", der), Key: write("PRIVATE KEY", secret)}
}

// behindTLS puts a TLS server in front of each node. It wants clients to have the given certificate, and returns the URLs.
func behindTLS(t *testing.T, ns *redlocktest.Nodes, own, client cli.TLSFiles) string {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(own.Cert, own.Key)
	require.NoError(t, err)
	config := &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool()}
	require.True(t, config.ClientCAs.AppendCertsFromPEM([]byte(clitest.ReadFile(t, client.CACert))))
	var urls []string
	for _, n := range ns.All() {
		l, err := tls.Listen("tcp", "127.0.0.1:0", config)
		require.NoError(t, err)
		t.Cleanup(relay.Serve(l, relay.To(n.Addr), nil))
		urls = append(urls, "rediss://"+l.Addr().String())
	}
	return strings.Join(urls, ",")
}

func TestNodesWithTLSGetOurCertificateAndShowTheirs(t *testing.T) {
	hour := time.Now().Add(time.Hour)
	theirs, ours, other := issue(t, hour), issue(t, hour), issue(t, hour)
	ns := clitest.EmptyNodes(t, 3)
	urls := behindTLS(t, ns, theirs, ours)
	files := []string{"--cacert", theirs.CACert, "--cert", ours.Cert, "--key", ours.Key}

	clitest.Execute(t, cli.ExitOK, append([]string{"init", "--yes", "--nodes", urls}, files...)...)
	r := clitest.Launch(t, nil, append(append([]string{"run", "-n", "--nodes", urls}, files...), "k", "--", "true"))
	r.RequireExit(0)

	// From the environment, which the command has, too: these are names of files, and no secrets.
	const envCACert, envCert, envKey = "REDLOCK_TLS_CACERT", "REDLOCK_TLS_CERT", "REDLOCK_TLS_KEY"
	r = clitest.Launch(t, nil, strings.Fields("run k -n -- env"),
		clitest.Env(cli.EnvNodes+"="+urls, envCACert+"="+theirs.CACert, envCert+"="+ours.Cert, envKey+"="+ours.Key))
	r.RequireExit(0)
	for _, name := range []string{envCACert, envCert, envKey} {
		require.Contains(t, r.Stdout.String(), name)
	}

	// What does not fit is named by each node.
	for flags, want := range map[string]string{
		"":                           "give --cacert",
		" --cacert " + other.CACert:  "unknown authority",
		" --cacert " + theirs.CACert: "give --cert and --key",
		" --cacert " + theirs.CACert + " --cert " + other.Cert + " --key " + other.Key: "certificate",
	} {
		r = clitest.Launch(t, nil, clitest.RunTrue("k -n --nodes "+urls+flags))
		r.RequireExit(cli.ExitNoQuorum, want)
	}
}

func TestWrongFilesForTLSAreNamed(t *testing.T) {
	good, expired := issue(t, time.Now().Add(time.Hour)), issue(t, time.Now().Add(-time.Hour))
	cert := clitest.ReadFile(t, good.Cert)
	half := clitest.TempFile(t, cert+cert[:len(cert)/2])
	damaged := clitest.TempFile(t, strings.Replace(cert, "\nMII", "\nAAA", 1))
	locked := clitest.TempFile(t, "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n")
	for name, c := range map[string]struct {
		url  string
		f    cli.TLSFiles
		want string
	}{
		"no TLS":               {"redis://a:1", cli.TLSFiles{CACert: good.CACert}, "node 1 of 1 has no TLS: begin its URL with rediss://"},
		"no file":              {"rediss://a:1", cli.TLSFiles{CACert: "/no/file"}, "--cacert (or REDLOCK_TLS_CACERT): open /no/file: no such file"},
		"no certificate":       {"rediss://a:1", cli.TLSFiles{CACert: good.Key}, "has no certificate"},
		"half a file":          {"rediss://a:1", cli.TLSFiles{CACert: half}, "is cut off"},
		"damaged":              {"rediss://a:1", cli.TLSFiles{CACert: damaged}, "is damaged"},
		"no key":               {"rediss://a:1", cli.TLSFiles{Cert: good.Cert}, "give both"},
		"no certificate to it": {"rediss://a:1", cli.TLSFiles{Key: good.Key}, "give both"},
		"another key":          {"rediss://a:1", cli.TLSFiles{Cert: good.Cert, Key: expired.Key}, "is not the key of the certificate"},
		"a key with a lock":    {"rediss://a:1", cli.TLSFiles{Cert: good.Cert, Key: locked}, "has a passphrase"},
		"expired":              {"rediss://a:1", cli.TLSFiles{Cert: expired.Cert, Key: expired.Key}, "expired on"},
	} {
		_, err := cli.NodeList{URLs: []string{c.url}, TLS: c.f}.Parse()
		require.ErrorContains(t, err, c.want, name)
		require.NotContains(t, err.Error(), "\n")
	}
	_, err := cli.NodeList{URLs: []string{"rediss://a:1"}, TLS: good}.Parse()
	require.NoError(t, err)
}

func TestAPasswordInAnArgumentIsRefused(t *testing.T) {
	ns := redlocktest.Start(t, 1)
	for _, nodes := range []string{"redis://u:hunter2@127.0.0.1:1", "127.0.0.1:1?password=hunter2"} {
		for _, args := range [][]string{clitest.RunTrue("k --nodes " + nodes), {"drill", "--nodes=" + nodes}} {
			r := clitest.Launch(t, ns, args)
			r.RequireExit(cli.ExitUsage, "--nodes-file")
			require.NotContains(t, r.Stderr.String()+r.Stdout.String(), "hunter2")
		}
	}
}

func TestAPasswordInTheEnvironmentOrAFileWorks(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	for _, n := range ns.All() {
		n.RequirePassword("hunter2")
	}
	file := clitest.TempFile(t, ns.URLs()...)
	r := clitest.Launch(t, ns, clitest.RunTrue("k"))
	r.RequireExit(0)
	r = clitest.Launch(t, nil, clitest.RunTrue("k --nodes-file "+file))
	r.RequireExit(0)

	// Without the password, the message has the nodes' error.
	var bare []string
	for _, n := range ns.All() {
		bare = append(bare, n.Addr())
	}
	r = clitest.Launch(t, nil, clitest.RunTrue("k --wait 0 --nodes "+strings.Join(bare, ",")))
	r.RequireExit(cli.ExitNoQuorum, "NOAUTH")
}
