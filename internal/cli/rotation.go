package cli

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"

	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/sentinel"
	"github.com/redlock/redlock/internal/target"
)

// rotation follows passwords and certificates that change in their files while a command runs. It
// reads the files for each new connection. Nothing else of a node may change: a lock would then
// rest on other servers than those that granted it.
type rotation struct {
	list  NodeList // read-only, like the others of this group
	first []target.URL
	warn  func(error)

	mu     sync.Mutex      // guards the fields below
	logins []target.URL    // each node as it was last read
	files  *tls.Config     // nil until the files are read again
	failed map[string]bool // what warn was told
}

func newRotation(list NodeList, nodes []target.URL, warn func(error)) *rotation {
	return &rotation{list: list, first: nodes, warn: warn, logins: slices.Clone(nodes), failed: map[string]bool{}}
}

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// targets returns nodes that follow the files.
func (r *rotation) targets() ([]target.Target, error) {
	var entries []target.URL
	for i := range r.first {
		entries = append(entries, r.follow(i))
	}
	all, err := r.list.targets(entries)
	if err != nil {
		return nil, err
	}
	for i, e := range entries {
		if e.Sentinel == nil {
			continue
		}
		all[i].Options.Dialer = sentinel.OptionsWithLogin(e.Sentinel, func() (string, string) {
			now := r.login(i).Sentinel
			return now.SentinelUsername, now.SentinelPassword
		}).Dialer
	}
	return all, nil
}

// follow returns entry i with a dialer and a provider of credentials.
func (r *rotation) follow(i int) target.URL {
	n := cloneURL(r.first[i])
	switch dialer := r.dialer(n.TLS()); {
	case n.Cluster != nil:
		n.Cluster.Dialer = dialer
		n.Cluster.CredentialsProvider = func() (string, string) { now := r.login(i).Cluster; return now.Username, now.Password }
	case n.Sentinel != nil:
		n.Sentinel.Dialer = dialer
		n.Sentinel.CredentialsProvider = func() (string, string) { now := r.login(i).Sentinel; return now.Username, now.Password }
	default:
		n.Server.Dialer = dialer
		n.Server.CredentialsProvider = func() (string, string) { now := r.login(i).Server; return now.Username, now.Password }
	}
	return n
}

// login returns node i as the file has it now, or as it last had it.
func (r *rotation) login(i int) target.URL {
	now, err := r.readNode(i)
	r.report(err)
	r.mu.Lock()
	defer r.mu.Unlock()
	if now != nil {
		r.logins[i] = *now
	}
	return r.logins[i]
}

// readNode returns nil if there is no file to read again.
func (r *rotation) readNode(i int) (*target.URL, error) {
	if !isRegular(r.list.file) {
		return nil, nil
	}
	entries, err := readNodesFile(r.list.file)
	if err != nil {
		return nil, err
	}
	list := newNodeList(entries, r.list.file)
	nodes, err := target.ParseNamedURLs(list.URLs, list.name)
	if err != nil {
		return nil, err
	}
	at := i
	if i >= len(nodes) || !r.first[i].Is(nodes[i]) {
		at = slices.IndexFunc(nodes, r.first[i].Is)
	}
	switch {
	case at < 0:
		return nil, fmt.Errorf("%s no longer lists node %d, and only a restart changes the nodes", r.list.file, i+1)
	case nodes[at].TLS() != nil && r.first[i].TLS() == nil:
		// The node's password would be sent in clear text.
		return nil, fmt.Errorf("%s now has TLS for node %d, and only a restart turns that on", r.list.file, i+1)
	}
	return &nodes[at], nil
}

// dialer returns one that uses today's certificates; nil if there are no files to read again.
func (r *rotation) dialer(first *tls.Config) dialFunc {
	if r.list.TLS == (TLSFiles{}) {
		return nil
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		config := first.Clone()
		if now := r.certificates(); now != nil {
			config.RootCAs, config.Certificates = now.RootCAs, now.Certificates
		}
		return goredis.Dialer(config)(ctx, network, addr)
	}
}

// certificates returns what the files have now, or last had. A certificate and its key are rarely
// replaced in one step.
func (r *rotation) certificates() *tls.Config {
	var now *tls.Config
	if f := r.list.TLS; !slices.ContainsFunc([]string{f.CACert, f.Cert, f.Key}, func(path string) bool { return path != "" && !isRegular(path) }) {
		var err error
		now, err = f.load()
		r.report(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if now != nil {
		r.files = now
	}
	return r.files
}

// report warns once of each error.
func (r *rotation) report(err error) {
	if err == nil {
		return
	}
	r.mu.Lock()
	known := r.failed[err.Error()]
	r.failed[err.Error()] = true
	r.mu.Unlock()
	if !known {
		r.warn(fmt.Errorf("%w; going on with what was read before", err))
	}
}

// isRegular returns whether path can be read again. A pipe would be empty, or block. A secret may
// be deleted once it was read.
func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}
