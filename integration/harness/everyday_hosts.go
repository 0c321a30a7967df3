package harness

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
)

const account = "service"

// WithAccount gives servers the ACL user of [Everyday].
func WithAccount() servers.Option { return servers.WithUser(account, passwordAfter(0), "~* &* +@all") }

func passwordAfter(rotations int) string { return fmt.Sprint("password-", rotations) }

// credentials returns what a client reads from its store of secrets.
func (d *Everyday) credentials() (user, password string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return account, passwordAfter(d.rotations)
}

// ByName returns the URLs with localhost in the place of 127.0.0.1.
func ByName(urls []string) (named []string) {
	for _, u := range urls {
		named = append(named, strings.ReplaceAll(u, "127.0.0.1", "localhost"))
	}
	return named
}

// order returns the site's nodes in the order of a host's pool. The votes of a cluster have only
// one.
func (d *Everyday) order(host int) (nodes []int) {
	for i := range d.w.Nodes {
		nodes = append(nodes, i)
	}
	if host == 2 && len(d.w.URLs) > 1 {
		slices.Reverse(nodes)
	}
	return nodes
}

// urls returns a host's list of nodes, with the present password.
func (d *Everyday) urls(host int) (urls []string) {
	for _, i := range d.order(host)[:len(d.w.URLs)] {
		u, _ := url.Parse(d.w.URLs[i]) // a server has made it
		u.User = url.UserPassword(d.credentials())
		urls = append(urls, u.String())
	}
	if host == 1 {
		return ByName(urls)
	}
	return urls
}

// connect returns a host's clients of go-redis. They read the password for each new connection.
func (d *Everyday) connect(host int) (conns []redis.UniversalClient) {
	for _, text := range d.urls(host) {
		u, _ := url.Parse(text)
		if seeds := u.Query()["addr"]; len(seeds) > 0 {
			conns = append(conns, redis.NewClusterClient(&redis.ClusterOptions{Addrs: append(seeds, u.Host), CredentialsProvider: d.credentials}))
		} else {
			conns = append(conns, redis.NewClient(&redis.Options{Addr: u.Host, CredentialsProvider: d.credentials}))
		}
	}
	return conns
}
