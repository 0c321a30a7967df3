package roundtrips

import (
	"context"
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/stretchr/testify/require"
)

// postgres speaks enough of the simple query protocol for pgx. A claim of fencesql locks its rows
// until the transaction ends, and always succeeds. Other statements do nothing.
type postgres struct{ rows lockTable }

// lockTable has a mutex for each name. They are channels, because virtual time stands still while a
// goroutine waits for a sync.Mutex.
type lockTable struct{ sync.Map }

func (t *lockTable) lock(name string) (unlock func()) {
	entry, _ := t.LoadOrStore(name, make(chan struct{}, 1))
	taken := entry.(chan struct{})
	taken <- struct{}{}
	return func() { <-taken }
}

// newPostgres returns the configuration of a pool for a new server, a round trip away.
func newPostgres(t *testing.T) *pgxpool.Config {
	config, err := pgxpool.ParseConfig("host=127.0.0.1 user=bank sslmode=disable default_query_exec_mode=simple_protocol")
	require.NoError(t, err)
	server := new(postgres)
	dial := relay.Distant(func(context.Context, string, string) (net.Conn, error) {
		client, conn := net.Pipe()
		go server.serve(conn)
		return client, nil
	}, relay.Fixed(roundTrip/2))
	config.ConnConfig.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) { return dial(ctx, network, addr) }
	config.ConnConfig.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	config.MaxConns = connections
	return config
}

// session is one connection's transaction.
type session struct {
	*pgproto3.Backend
	status  byte
	unlocks []func()
}

func (p *postgres) serve(conn net.Conn) {
	s := &session{Backend: pgproto3.NewBackend(conn, conn), status: 'I'}
	defer conn.Close()
	defer s.end()
	if _, err := s.ReceiveStartupMessage(); err != nil {
		return
	}
	s.Send(&pgproto3.AuthenticationOk{})
	s.Send(&pgproto3.ParameterStatus{Name: "standard_conforming_strings", Value: "on"})
	s.Send(&pgproto3.ParameterStatus{Name: "client_encoding", Value: "UTF8"})
	for s.Send(&pgproto3.ReadyForQuery{TxStatus: s.status}); s.Flush() == nil; s.Send(&pgproto3.ReadyForQuery{TxStatus: s.status}) {
		message, _ := s.Receive()
		query, ok := message.(*pgproto3.Query)
		if !ok {
			return
		}
		for statement := range strings.SplitSeq(query.String, ";") {
			p.run(s, strings.TrimSpace(statement))
		}
	}
}

var claimedRows = regexp.MustCompile(`string_to_array\(\s*'([0-9a-f,]+)'`)

func (p *postgres) run(s *session, statement string) {
	switch claim := claimedRows.FindStringSubmatch(statement); {
	case statement == "begin":
		s.status = 'T'
	case statement == "commit", statement == "rollback":
		s.end()
	case claim != nil:
		for row := range strings.SplitSeq(claim[1], ",") {
			s.unlocks = append(s.unlocks, p.rows.lock(row))
		}
		s.Send(&pgproto3.RowDescription{Fields: []pgproto3.FieldDescription{{DataTypeOID: pgtype.Int8OID}, {DataTypeOID: pgtype.TextOID}}})
		s.Send(&pgproto3.DataRow{Values: [][]byte{[]byte(strconv.Itoa(len(s.unlocks))), []byte("read committed")}})
	}
	verb, _, _ := strings.Cut(statement, " ")
	s.Send(&pgproto3.CommandComplete{CommandTag: []byte(strings.ToUpper(verb))})
}

func (s *session) end() {
	for _, unlock := range s.unlocks {
		unlock()
	}
	s.status, s.unlocks = 'I', nil
}
