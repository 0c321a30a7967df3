package peer

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// Site is a place from which clients reach some members of a cluster. Packets to and from the
// others are dropped.
type Site struct {
	cluster *Cluster

	mu      sync.Mutex // guards the fields below
	blocked []*ClusterNode
	conns   map[*siteConn]*ClusterNode
}

// NewSite returns a site that reaches all members.
func (c *Cluster) NewSite() *Site { return &Site{cluster: c, conns: map[*siteConn]*ClusterNode{}} }

// Block puts these members out of reach, and all others within reach. A connection that was blocked
// stays silent.
func (s *Site) Block(members ...*ClusterNode) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.blocked = members
	for conn, m := range s.conns {
		if slices.Contains(members, m) {
			conn.silent.Store(true)
		}
	}
}

// Dial connects a client at this site. The connection to a blocked member is silent from the start.
func (s *Site) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	inner, err := s.cluster.Dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	conn, m := &siteConn{Conn: inner, site: s}, s.cluster.at(addr)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns[conn] = m
	conn.silent.Store(slices.Contains(s.blocked, m))
	return conn, nil
}

type siteConn struct {
	net.Conn
	site   *Site
	silent atomic.Bool
}

func (c *siteConn) Write(b []byte) (int, error) {
	if c.silent.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *siteConn) Read(b []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(b); err != nil || !c.silent.Load() {
			return n, err
		}
	}
}

func (c *siteConn) Close() error {
	c.site.mu.Lock()
	delete(c.site.conns, c)
	c.site.mu.Unlock()
	return c.Conn.Close()
}
