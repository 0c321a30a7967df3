package locktest

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"maps"
	"net"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/resp"
	targets "github.com/redlock/redlock/internal/target"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// documentedOptions returns the effect of each field, by the table in docs/internals/clients.md.
func documentedOptions(t *testing.T) map[string]string {
	page, err := os.ReadFile("../../docs/internals/clients.md")
	require.NoError(t, err)
	effects := map[string]string{}
	for _, row := range regexp.MustCompile(`(?m)^\| (.*?) \| (honoured|unsuitable|replaced|ignored) \|`).FindAllStringSubmatch(string(page), -1) {
		for _, field := range regexp.MustCompile(`\w+`).FindAllString(row[1], -1) {
			require.NotContains(t, effects, field, "listed twice")
			effects[field] = row[2]
		}
	}
	return effects
}

func TestDocsListEveryOptionOfAClient(t *testing.T) {
	fields := map[string]bool{}
	for _, options := range []any{redis.Options{}, redis.FailoverOptions{}, redis.ClusterOptions{}} {
		for _, f := range reflect.VisibleFields(reflect.TypeOf(options)) {
			if f.IsExported() {
				fields[f.Name] = true
			}
		}
	}
	require.Subset(t, slices.Collect(maps.Keys(documentedOptions(t))), slices.Collect(maps.Keys(fields)), // older versions have fewer
		"decide what a pool does with each new field of go-redis, and add it to docs/internals/clients.md")
}

const sentinelAddr, masterName = "10.9.0.1:26379", "locks"

// clientKind is a way to describe a server to a pool.
type clientKind struct {
	options   func(addr string) any // a pointer to them
	inCluster bool
	replaced  bool // each connection gets another client, in a wrapper
	client    func(t *testing.T, options any) redis.UniversalClient
}

func (k clientKind) pool(t *testing.T, options any, opts ...Option) (*Pool, error) {
	if !k.replaced {
		return NewUniversal([]redis.UniversalClient{k.client(t, options)}, opts...)
	}
	return NewFunc([]ClientFunc{func(context.Context) (redis.UniversalClient, error) {
		fresh := reflect.New(reflect.TypeOf(options).Elem()) // a ClusterClient keeps the pointer, and writes to it
		fresh.Elem().Set(reflect.ValueOf(options).Elem())
		return struct{ redis.UniversalClient }{k.client(t, fresh.Interface())}, nil
	}}, opts...)
}

func failoverOptions(string) any {
	return &redis.FailoverOptions{MasterName: masterName, SentinelAddrs: []string{sentinelAddr}}
}

func closedAtTheEnd(t *testing.T, c redis.UniversalClient) redis.UniversalClient {
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// newFailoverClient calls redis.NewFailoverClient outside of virtual time: v9.21 looks a name up, which package net cannot do there.
var newFailoverClient = func() func(*redis.FailoverOptions) *redis.Client {
	options, clients := make(chan *redis.FailoverOptions), make(chan *redis.Client)
	go func() { // ends with the process
		for o := range options {
			clients <- redis.NewFailoverClient(o)
		}
	}()
	return func(o *redis.FailoverOptions) *redis.Client {
		options <- o
		return <-clients
	}
}()

func clusterClient(t *testing.T, o any) redis.UniversalClient {
	return closedAtTheEnd(t, redis.NewClusterClient(o.(*redis.ClusterOptions)))
}

var clientKinds = map[string]clientKind{
	"plain": {
		options: func(addr string) any {
			return &redis.Options{Addr: addr, MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}}
		},
		client: func(t *testing.T, o any) redis.UniversalClient {
			return closedAtTheEnd(t, redis.NewClient(o.(*redis.Options)))
		},
	},
	"failover": {options: failoverOptions, client: func(t *testing.T, o any) redis.UniversalClient {
		return closedAtTheEnd(t, newFailoverClient(o.(*redis.FailoverOptions)))
	}},
	"our failover": {options: failoverOptions, client: func(t *testing.T, o any) redis.UniversalClient {
		return closedAtTheEnd(t, NewFailoverClient(o.(*redis.FailoverOptions)))
	}},
	"Sentinel URL": {options: failoverOptions, client: func(t *testing.T, o any) redis.UniversalClient {
		nodes, err := targets.FromURLs([]targets.URL{{Sentinel: o.(*redis.FailoverOptions)}}, "lock:", 0)
		require.NoError(t, err)
		return targets.AsClients(nodes)[0]
	}},
	"cluster": {options: func(addr string) any { return &redis.ClusterOptions{Addrs: []string{addr}} }, inCluster: true, client: clusterClient},
	"ClusterSlots": {client: clusterClient, options: func(addr string) any {
		return &redis.ClusterOptions{ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: peer.Slots - 1, Nodes: []redis.ClusterNode{{Addr: addr}}}}, nil
		}}
	}},
}

// replaceableKinds are the clientKinds that are clients.
var replaceableKinds = []string{"plain", "failover", "our failover", "cluster", "ClusterSlots"}

func init() {
	for _, name := range replaceableKinds {
		k := clientKinds[name]
		k.replaced = true
		clientKinds["replaced "+name] = k
	}
}

type fields map[string]any

// set sets those of the fields that options has.
func (fs fields) set(options any) {
	for name, value := range fs {
		if f := reflect.ValueOf(options).Elem().FieldByName(name); f.IsValid() {
			f.Set(reflect.ValueOf(value))
		}
	}
}

// serveSentinel names a master to all who ask.
func serveSentinel(c net.Conn, master string) {
	defer c.Close()
	host, port, _ := net.SplitHostPort(master)
	for in := bufio.NewReader(c); ; {
		args, err := resp.ReadCommand(in)
		if err != nil {
			return
		}
		reply := "+OK\r\n"
		switch {
		case slices.Contains(args, "get-master-addr-by-name") && slices.Contains(args, masterName):
			reply = string(resp.AppendCommand(nil, host, port))
		case args[0] == "sentinel":
			reply = "*0\r\n"
		case args[0] == "hello", args[0] == "client" && args[1] == "setinfo":
			reply = "-ERR unknown command\r\n"
		case args[0] == "subscribe":
			continue
		}
		_, _ = io.WriteString(c, reply)
	}
}

// traffic is what a pool has done to connect.
type traffic struct {
	mu                   sync.Mutex // guards the fields below
	toMaster, toSentinel []string   // for each connection: the dialer's arguments, and what was sent
}

type recorded struct {
	net.Conn
	note func(string)
}

func (c recorded) Write(p []byte) (int, error) {
	c.note(string(p))
	return c.Conn.Write(p)
}

// connect lets a pool connect by options with these fields. It returns what the master's connection for requests and the Sentinel have got.
func (k clientKind) connect(t *testing.T, fs fields) (toMaster, toSentinel string) {
	x := NewPeer(t, 0)
	addr, dial, servers := x.Name, x.Dial, Peers{x}
	if k.inCluster {
		c := peer.NewCluster(1, 3, 0)
		t.Cleanup(c.Stop)
		addr, dial, servers = c.Addrs()[0], c.Dial, nil
		for _, m := range c.Members {
			servers = append(servers, m.Faulty)
		}
	}
	for _, s := range servers {
		s.Do(func() { s.Raw["select"], s.Raw["client"] = "+OK\r\n", "+OK\r\n" })
	}
	var seen traffic
	options := k.options(addr)
	fs.set(options)
	fields{"Dialer": func(ctx context.Context, network, to string) (nc net.Conn, err error) {
		log := &seen.toMaster
		if to == sentinelAddr {
			var far net.Conn
			nc, far = net.Pipe()
			log = &seen.toSentinel
			go serveSentinel(far, addr)
		} else if !k.inCluster && to != addr {
			return nil, errors.New("no route to " + to)
		} else if nc, err = dial(ctx, network, to); err != nil {
			return nil, err
		}
		deadline, _ := ctx.Deadline()
		seen.mu.Lock()
		defer seen.mu.Unlock()
		i := len(*log)
		*log = append(*log, "by "+network+" within "+time.Until(deadline).Round(time.Second).String()+"\n")
		return recorded{nc, func(text string) {
			seen.mu.Lock()
			defer seen.mu.Unlock()
			(*log)[i] += text
		}}, nil
	}}.set(options)

	p, err := k.pool(t, options, WithLogger(nil))
	require.NoError(t, err)
	defer p.Close()
	_, err = lockWithin(p, 2*time.Minute)
	require.NoError(t, err)
	require.Zero(t, p.Stats().Nodes[0].Reconnects)
	synctest.Wait()
	seen.mu.Lock()
	defer seen.mu.Unlock()
	i := slices.IndexFunc(seen.toMaster, func(sent string) bool { return strings.Contains(sent, "evalsha") })
	toMaster, _, _ = strings.Cut(seen.toMaster[i], "$6\r\nscript\r\n")
	return toMaster, strings.Join(seen.toSentinel, "")
}

func TestEveryHonouredOptionShowsOnTheWire(t *testing.T) {
	const word = "shibboleth"
	const login = "joe\r\n$10\r\n" + word
	type proof struct {
		fields
		master, sentinel string // what they get
	}
	proofs := map[string]proof{
		"Network":          {fields: fields{"Network": "tcp4"}, master: "by tcp4"},
		"DialTimeout":      {fields: fields{"DialTimeout": 17 * time.Second}, master: "within 17s"},
		"Username":         {fields: fields{"Username": word, "Password": "p"}, master: word},
		"Password":         {fields: fields{"Password": word}, master: word},
		"SentinelUsername": {fields: fields{"SentinelUsername": word, "SentinelPassword": "p"}, sentinel: word},
		"SentinelPassword": {fields: fields{"SentinelPassword": word}, sentinel: word},
		"ClientName":       {fields: fields{"ClientName": word}, master: word},
		"DB":               {fields: fields{"DB": 7}, master: "select\r\n$1\r\n7"},
		"OnConnect": {master: word, fields: fields{"OnConnect": func(ctx context.Context, c *redis.Conn) error {
			return c.ClientSetName(ctx, word).Err()
		}}},
		"CredentialsProvider": {master: login, fields: fields{"CredentialsProvider": func() (string, string) { return "joe", word }}},
		"CredentialsProviderContext": {master: login, fields: fields{"CredentialsProviderContext": func(context.Context) (string, string, error) {
			return "joe", word, nil
		}}},
		"StreamingCredentialsProvider": {master: login, fields: fields{"StreamingCredentialsProvider": &tokenStream{token: word}}},
		"AuthEmptyPassword":            {fields: fields{"Username": word, "AuthEmptyPassword": true}, master: word},
		"SentinelAuthEmptyPassword":    {fields: fields{"SentinelUsername": word, "SentinelAuthEmptyPassword": true}, sentinel: word},
		"NewClient": {master: word, fields: fields{"NewClient": func(o *redis.Options) *redis.Client {
			o.Password = word
			return redis.NewClient(o)
		}}},
	}
	// No connection is made without the first of these, and the next test has the last.
	shownElsewhere := []string{"Addr", "Addrs", "ClusterSlots", "MasterName", "SentinelAddrs", "Dialer", "TLSConfig"}
	for field, effect := range documentedOptions(t) {
		if effect != "honoured" || slices.Contains(shownElsewhere, field) {
			continue
		}
		require.Contains(t, proofs, field)
		for name, k := range clientKinds {
			if !reflect.ValueOf(k.options("")).Elem().FieldByName(field).IsValid() {
				continue
			}
			runInBubble(t, field+"/"+name, func(t *testing.T) {
				toMaster, toSentinel := k.connect(t, proofs[field].fields)
				require.Contains(t, toMaster, proofs[field].master)
				require.Contains(t, toSentinel, proofs[field].sentinel)
			})
		}
	}
}

func TestEveryKindOfClientUsesItsTLSConfig(t *testing.T) {
	for name, k := range clientKinds {
		t.Run(name, func(t *testing.T) {
			asked := make(chan string, 1)
			l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
				asked <- hello.ServerName
				return nil, errors.New("that is all")
			}})
			require.NoError(t, err)
			defer l.Close()
			go func() {
				if c, err := l.Accept(); err == nil {
					_ = c.(*tls.Conn).Handshake()
					_, _ = l.Close(), c.Close()
				}
			}()
			addr, want := l.Addr().String(), "redis.example"
			options := k.options(addr)
			fields{"TLSConfig": &tls.Config{ServerName: want}, "SentinelAddrs": []string{addr}, "MaxRetries": -1, "DialerRetries": 1,
				"DialTimeout": time.Minute,
				"NewClient": func(o *redis.Options) *redis.Client { // a name for each server
					o.TLSConfig = o.TLSConfig.Clone()
					o.TLSConfig.ServerName = strings.ReplaceAll(o.Addr, ":", "-") + "." + o.TLSConfig.ServerName
					return redis.NewClient(o)
				}}.set(options)
			if _, ok := options.(*redis.ClusterOptions); ok {
				want = strings.ReplaceAll(addr, ":", "-") + "." + want
			}
			p, err := k.pool(t, options, patient...)
			require.NoError(t, err)
			defer p.Close()
			_, err = p.TryLock(bg, "a")
			require.ErrorIs(t, err, ErrNoQuorum)
			select {
			case got := <-asked:
				require.Equal(t, want, got)
			case <-time.After(time.Minute):
				t.Fatal("no handshake")
			}
		})
	}
}

type openBreaker struct{}

func (openBreaker) Allow() error       { return errors.New("the circuit is open") }
func (openBreaker) ReportResult(error) {}

func TestReplacedAndIgnoredOptionsChangeNothing(t *testing.T) {
	effects := documentedOptions(t)
	for name, k := range clientKinds {
		runInBubble(t, name, func(t *testing.T) {
			hostile := fields{"Protocol": 3, "Limiter": openBreaker{}, "IdentitySuffix": "x", "NodeAddress": "10.9.9.9:1"}
			for _, f := range reflect.VisibleFields(reflect.TypeOf(k.options("")).Elem()) {
				if effects[f.Name] != "replaced" && effects[f.Name] != "ignored" || hostile[f.Name] != nil {
					continue
				}
				if value, ok := map[reflect.Type]any{reflect.TypeFor[bool](): true, reflect.TypeFor[int](): 1, reflect.TypeFor[time.Duration](): time.Nanosecond}[f.Type]; ok {
					hostile[f.Name] = value
				}
			}
			delete(hostile, "MinIdleConns") // with these, the user's client itself would connect, or be busy
			delete(hostile, "PipelineMinIdleConns")
			delete(hostile, "ConnMaxLifetimeReapInterval")
			if strings.TrimPrefix(name, "replaced ") == "failover" { // go-redis panics at these
				delete(hostile, "RouteByLatency")
				delete(hostile, "RouteRandomly")
			}
			plain, _ := k.connect(t, nil)
			got, _ := k.connect(t, hostile)
			require.Equal(t, plain, got)
		})
	}
}

func TestFailoverClientsHaveNamesThatTellThemApart(t *testing.T) {
	var clients []redis.UniversalClient
	for _, name := range []string{"failover", "plain", "failover", "ClusterSlots"} {
		clients = append(clients, clientKinds[name].client(t, clientKinds[name].options("10.0.0.1:6379")))
	}
	p, err := NewUniversal(clients, WithLogger(nil))
	require.NoError(t, err)
	defer p.Close()
	var names []string
	for _, n := range p.Stats().Nodes {
		names = append(names, n.Node)
	}
	require.Equal(t, []string{"master-of-client-1", "10.0.0.1:6379", "master-of-client-3", "master-of-client-4"}, names)
}
