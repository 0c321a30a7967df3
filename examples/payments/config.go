package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
)

// urlRest matches all that follows a URL's scheme. The flag package quotes the arguments that it
// cannot parse.
var urlRest = regexp.MustCompile(`(?s)://.*`)

type config struct {
	listen   string
	redis    []string
	database string
	webhook  string
	lockTTL  time.Duration
	lockWait time.Duration
	guard    time.Duration
	failover time.Duration
}

// demo returns whether the service runs on embedded servers.
func (c config) demo() bool { return c.database == "" }

// parseConfig reads the flags and the environment. Neither its errors nor the help that it writes
// show a URL, which may have a password.
func parseConfig(args []string, getenv func(string) string, help io.Writer) (config, error) {
	var c config
	flags := flag.NewFlagSet("payments", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&c.listen, "listen", "127.0.0.1:8080", "`address` of the HTTP API")
	redis := flags.String("redis", "", "`URLs` of the Redis nodes, separated by commas (default $PAYMENTS_REDIS)")
	database := flags.String("database", "", "`URL` of the PostgreSQL database (default $PAYMENTS_DATABASE)")
	webhook := flags.String("webhook", "", "`URL` that gets the booked transfers, instead of the log (default $PAYMENTS_WEBHOOK)")
	flags.DurationVar(&c.lockTTL, "lock-ttl", 5*time.Second, "how long a crashed process keeps accounts locked, from 1s to 30s")
	flags.DurationVar(&c.lockWait, "lock-wait", 500*time.Millisecond, "how long each of a transfer's three attempts waits for a locked account")
	flags.DurationVar(&c.guard, "restart-guard", 30*time.Second, "how long a Redis node has no vote after it lost its data; at least -lock-ttl, or 0 for best effort")
	flags.DurationVar(&c.failover, "failover", 15*time.Second, "how long an old Redis master may accept writes after a failover")
	if err := flags.Parse(args); errors.Is(err, flag.ErrHelp) {
		flags.SetOutput(help)
		flags.Usage()
		return c, err
	} else if err != nil {
		return c, fmt.Errorf("%s; see -help", urlRest.ReplaceAllString(err.Error(), "://..."))
	}
	if flags.NArg() > 0 {
		return c, errors.New("there are only flags, no arguments; separate the URLs of -redis by commas")
	}
	c.redis = strings.FieldsFunc(cmp.Or(*redis, getenv("PAYMENTS_REDIS")), func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	c.database = cmp.Or(*database, getenv("PAYMENTS_DATABASE"))
	c.webhook = cmp.Or(*webhook, getenv("PAYMENTS_WEBHOOK"))
	return c, c.validate()
}

func (c config) validate() error {
	host, _, err := net.SplitHostPort(c.listen)
	switch {
	case err != nil:
		return errors.New("-listen must be host:port, such as 127.0.0.1:8080")
	case !c.demo() && len(c.redis) == 0:
		return errors.New("-database needs -redis: embedded locks would not exclude other processes that use the database")
	case c.demo() && len(c.redis) > 0:
		return errors.New("-redis needs -database: the embedded database is deleted on exit")
	case c.demo() && host != "localhost" && !net.ParseIP(host).IsLoopback():
		return errors.New("the embedded database is deleted on exit, so it serves only 127.0.0.1: set -redis and -database, or change -listen")
	case slices.ContainsFunc(c.redis, func(u string) bool { return !strings.Contains(u, "://") }):
		// The value may be a part of a password.
		return errors.New("-redis must be URLs like redis://:password@host:port, with special characters percent-encoded")
	case c.lockTTL < time.Second || c.lockTTL > 30*time.Second:
		return errors.New("-lock-ttl must be from 1s to 30s")
	case c.guard != 0 && c.guard < c.lockTTL:
		return errors.New("-restart-guard must be at least -lock-ttl, or 0 for best effort")
	case c.failover < 0:
		return errors.New("-failover must not be negative")
	case c.lockWait < 0 || c.lockWait > requestTimeout:
		return fmt.Errorf("-lock-wait must be from 0s to %v, the time limit of a request", requestTimeout)
	}
	return cmp.Or(checkURL("-database", c.database, "postgres", "postgresql"), checkURL("-webhook", c.webhook, "https", "http"))
}

// checkURL also refuses an @ after the host. It comes from a password with a / ? or #, whose parts
// would show up in errors as host and path.
func checkURL(name, text string, schemes ...string) error {
	if text == "" {
		return nil
	}
	u, err := url.Parse(text)
	if err != nil || !slices.Contains(schemes, u.Scheme) || u.Opaque != "" || strings.Contains(u.RequestURI()+u.EscapedFragment(), "@") {
		return fmt.Errorf("%s must be a URL like %s://user:password@host/name, with special characters percent-encoded", name, schemes[0])
	}
	return nil
}
