package cli

import (
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/reason"
)

// Nodes has a plain client for each node of a list, for requests that do not go through a pool.
type Nodes struct {
	List     NodeList
	Clients  []*redis.Client
	settings []*redis.Options
}

// NewNodes makes the clients. It sends nothing yet.
func NewNodes(list NodeList) (*Nodes, error) {
	settings, err := list.Settings()
	if err != nil {
		return nil, err
	}
	n := &Nodes{List: list, settings: settings}
	for i := range settings {
		n.Clients = append(n.Clients, n.NewClient(i))
	}
	return n, nil
}

// NewClient returns a new client of node i. It does not retry.
func (n *Nodes) NewClient(i int) *redis.Client {
	settings := n.Options(i)
	settings.DialTimeout, settings.ReadTimeout, settings.WriteTimeout = time.Second, time.Second, time.Second
	settings.MaxRetries, settings.DialerRetries, settings.DisableIdentity, settings.Protocol = -1, 1, true, 2
	return redis.NewClient(settings)
}

func (n *Nodes) Len() int          { return len(n.settings) }
func (n *Nodes) Addr(i int) string { return n.Options(i).Addr }

// Options returns a copy of the settings of node i.
func (n *Nodes) Options(i int) *redis.Options {
	settings := *n.settings[i]
	return &settings
}

func (n *Nodes) Close() {
	for _, c := range n.Clients {
		_ = c.Close()
	}
}

// Redact replaces the nodes' passwords in a text: as they are, and as their URLs spell them.
func (n *Nodes) Redact(text string) string {
	var secrets []string
	for _, entry := range n.List.URLs {
		for _, found := range passwordInURL.FindAllStringSubmatch(entry, -1) {
			inLogin, _ := url.PathUnescape(found[1])
			inQuery, _ := url.QueryUnescape(found[2])
			_, recoded, _ := strings.Cut(url.UserPassword("", inLogin).String(), ":")
			secrets = append(secrets, found[1], found[2], inLogin, inQuery, recoded)
		}
	}
	return reason.Hide(text, secrets...)
}

var passwordInURL = regexp.MustCompile(`//[^:/?]*:([^/?]*)@|[?&]password=([^&]*)`)
