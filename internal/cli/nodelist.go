package cli

import (
	"fmt"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/hook"
	"github.com/redlock/redlock/internal/nodelist"
	"github.com/redlock/redlock/internal/target"
)

// NodeList is what the user says about the nodes. A drill also sends it to a process of its own.
type NodeList struct {
	URLs   []string
	TLS    TLSFiles
	Prefix string // of the keys; it decides which slots of a cluster vote

	file  string // where the URLs are from, if from a file
	lines []int  // of each URL in that file
}

func newNodeList(entries []nodelist.Entry, file string) NodeList {
	l := NodeList{file: file}
	for _, e := range entries {
		l.URLs, l.lines = append(l.URLs, e.Text), append(l.lines, e.Line)
	}
	return l
}

// name says where the user finds URL i.
func (l NodeList) name(i int) string {
	if l.file == "" {
		return fmt.Sprintf("node %d of %d", i+1, len(l.URLs))
	}
	return fmt.Sprintf("node %d of %d (line %d of %s)", i+1, len(l.URLs), l.lines[i], l.file)
}

// Open makes a pool. Its key prefix must be the list's, if that has a cluster. Open sends nothing
// yet.
func (l NodeList) Open(opts ...redlock.Option) (*redlock.Pool, error) {
	entries, err := l.Parse()
	if err != nil {
		return nil, err
	}
	targets, err := l.targets(entries)
	if err != nil {
		return nil, err
	}
	return hook.Library.NewPool(targets, opts...)
}

// OpenRotating is Open for a pool that reads passwords and certificates again for each connection.
// warn is told if that fails.
func (l NodeList) OpenRotating(warn func(error), opts ...redlock.Option) (*redlock.Pool, error) {
	entries, err := l.Parse()
	if err != nil {
		return nil, err
	}
	targets, err := newRotation(l, entries, warn).targets()
	if err != nil {
		return nil, err
	}
	return hook.Library.NewPool(targets, opts...)
}

func (l NodeList) targets(entries []target.URL) ([]target.Target, error) {
	targets, err := target.FromURLs(entries, l.Prefix, 0)
	if err != nil {
		return nil, ExitWith(ExitUsage, err)
	}
	return targets, nil
}

// Parse returns the entries of the list, with the certificates. Its errors never quote a URL.
func (l NodeList) Parse() ([]target.URL, error) {
	nodes, err := target.ParseNamedURLs(l.URLs, l.name)
	if err != nil {
		return nil, ExitWith(ExitUsage, err)
	}
	ours, err := l.TLS.load()
	if err != nil {
		return nil, err
	}
	for i, n := range nodes {
		if n.Server != nil { // or NewClient waits for a DNS lookup
			n.Server.MaintNotificationsConfig = goredis.NoNotifications()
		}
		switch c := n.TLS(); {
		case l.TLS == TLSFiles{}:
		case c == nil: // never send a password in clear text because of one letter
			return nil, Usagef("%s has no TLS: begin its URL with %s, or leave out %s", l.name(i), tlsScheme(n), l.TLS.source())
		default:
			c.RootCAs, c.Certificates = ours.RootCAs, ours.Certificates
		}
	}
	return nodes, nil
}

func tlsScheme(n target.URL) string {
	switch {
	case n.Cluster != nil:
		return "rediss+cluster://"
	case n.Sentinel != nil:
		return "rediss+sentinel://"
	}
	return "rediss://"
}

// cloneURL returns a node whose options may be set without changing those of n.
func cloneURL(n target.URL) target.URL {
	n.Server, n.Sentinel, n.Cluster = clone(n.Server), clone(n.Sentinel), clone(n.Cluster)
	return n
}

func clone[T any](p *T) *T {
	if p == nil {
		return nil
	}
	v := *p
	return &v
}
