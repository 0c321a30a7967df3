package servers

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// EtcdMissing returns nil if there is an etcd binary, and otherwise an error that says what to
// install.
func EtcdMissing() error {
	if _, err := exec.LookPath("etcd"); err != nil {
		return fmt.Errorf("etcd is not installed (apt-get install etcd-server): %w", err)
	}
	return nil
}

// StartEtcd starts an etcd cluster of n processes on 127.0.0.1, for comparisons, and returns their
// client URLs once all are healthy. They end with the test. route gets the members' peer URLs, and
// returns those at which they are to reach each other. args are added to each member's.
func StartEtcd(t testing.TB, n int, route func(peerURLs []string) []string, args ...string) []string {
	t.Helper()
	if err := EtcdMissing(); err != nil {
		t.Fatalf("servers: %v", err)
	}

	// 1. Choose the addresses. They stay reserved while route opens listeners of its own.
	var reserved []net.Listener
	var urls, cluster []string
	for range 2 * n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatalf("servers: %v", err)
		}
		reserved, urls = append(reserved, l), append(urls, "http://"+l.Addr().String())
	}
	clientURLs, peerURLs := urls[:n], urls[n:]
	routes := route(peerURLs)
	for i, u := range routes {
		cluster = append(cluster, fmt.Sprintf("member%d=%s", i, u))
	}
	for _, l := range reserved {
		_ = l.Close()
	}

	// 2. Start all members: none is healthy without a majority.
	var members []*process
	for i := range n {
		members = append(members, startEtcdMember(t, append([]string{
			"--name", fmt.Sprint("member", i), "--initial-cluster", strings.Join(cluster, ","),
			"--listen-client-urls", clientURLs[i], "--advertise-client-urls", clientURLs[i],
			"--listen-peer-urls", peerURLs[i], "--initial-advertise-peer-urls", routes[i],
		}, args...)))
	}

	// 3. Wait until they have a leader.
	ctx, cancel := context.WithTimeout(context.Background(), faultTimeout)
	defer cancel()
	for i, m := range members {
		if err := await(ctx, m.exited, func(ctx context.Context) error { return etcdHealth(ctx, clientURLs[i]) }); err != nil {
			text, _ := os.ReadFile(filepath.Join(m.dir, etcdLog))
			t.Fatalf("servers: etcd did not start: %v; the end of its log:\n%s", err, tail(text, 20))
		}
	}
	return clientURLs
}

const etcdLog = "etcd.log"

// startEtcdMember starts one etcd process, which is killed with the test.
func startEtcdMember(t testing.TB, args []string) *process {
	p := &process{dir: t.TempDir()}
	log, err := os.Create(filepath.Join(p.dir, etcdLog))
	if err != nil {
		t.Fatalf("servers: %v", err)
	}
	defer log.Close()
	cmd := exec.Command("etcd", append(args, "--data-dir", filepath.Join(p.dir, "data"))...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := p.spawn(cmd); err != nil {
		t.Fatalf("servers: %v", err)
	}
	t.Cleanup(func() { closeAll(t, []node{p}) })
	return p
}

func etcdHealth(ctx context.Context, clientURL string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, clientURL+"/health", nil)
	if err != nil {
		return err
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("/health answers %s", resp.Status)
	}
	return nil
}
