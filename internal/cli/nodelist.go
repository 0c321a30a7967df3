package cli

import (
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/redlock/redlock"
)

// NodeList is what the user says about the nodes. A drill also sends it to a process of its own.
type NodeList struct {
	URLs []string
	TLS  TLSFiles
}

// Open makes a pool. It sends nothing yet.
func (l NodeList) Open(opts ...redlock.Option) (*redlock.Pool, error) {
	settings, err := l.Settings()
	if err != nil {
		return nil, err
	}
	return NewPool(settings, opts...)
}

// NewPool makes a pool for nodes with these settings.
func NewPool(settings []*redis.Options, opts ...redlock.Option) (*redlock.Pool, error) {
	var clients []*redis.Client
	for _, s := range settings {
		c := redis.NewClient(s)
		defer c.Close() // the pool makes its own connections
		clients = append(clients, c)
	}
	return redlock.New(clients, opts...)
}

// Settings returns how to connect to each node. Its errors never quote a URL.
func (l NodeList) Settings() ([]*redis.Options, error) {
	// 1. The library's errors about URLs are clear.
	pool, err := redlock.Open(l.URLs, redlock.WithLogger(nil))
	if err != nil {
		return nil, ExitWith(ExitUsage, err)
	}
	_ = pool.Close()

	// 2. Read each file once, for all nodes.
	ours, err := l.TLS.load()
	if err != nil {
		return nil, err
	}
	var all []*redis.Options
	for i, u := range l.URLs {
		s, err := redis.ParseURL(u)
		if err != nil {
			panic("go-redis refuses a URL that the library accepts") // both read it with the same function
		}
		s.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled} // or NewClient waits for a DNS lookup
		switch {
		case l.TLS == TLSFiles{}:
		case s.TLSConfig == nil: // never send a password in clear text because of one letter
			return nil, Usagef("node %d of %d has no TLS: begin its URL with rediss://, or leave out %s", i+1, len(l.URLs), l.TLS.source())
		default:
			s.TLSConfig.RootCAs, s.TLSConfig.Certificates = ours.RootCAs, ours.Certificates
		}
		all = append(all, s)
	}
	return all, nil
}
