package fencesql

import (
	"context"
	"database/sql"
	"errors"
	"reflect"
	"slices"
	"time"
)

// pgxBatcher sends batches to one db of pgx. Since 5.12, a batch can begin an ordinary transaction,
// so that BEGIN and the claim share a round trip. A pgxBatcher is read-only.
type pgxBatcher struct {
	db    any
	send  reflect.Value // db.SendBatch
	queue reflect.Value // (*pgx.Batch).Queue; zero if db must not get batches
}

// batcherOf returns nil unless db can begin a transaction with a batch. A wrapper cannot, because
// its BeginTx may do more, such as choose a role.
func (s *Store) batcherOf(db any) *pgxBatcher {
	if !slices.Contains([]string{"*pgxpool.Pool", "*pgxpool.Conn", "*pgx.Conn"}, reflect.TypeOf(db).String()) {
		return nil
	}
	b := s.lastBatcher.Load()
	if b == nil || b.db != db {
		b = newBatcher(db)
		s.lastBatcher.Store(b)
	}
	if !b.queue.IsValid() {
		return nil
	}
	return b
}

func newBatcher(db any) (b *pgxBatcher) {
	b = &pgxBatcher{db: db}
	defer func() { _ = recover() }() // another package may use the names of pgx
	b.send = reflect.ValueOf(db).MethodByName("SendBatch")
	batch := b.send.Type().In(1)
	if _, ok := batch.MethodByName("BeginTx"); ok && tracesBatches(reflect.ValueOf(db)) {
		queue, _ := batch.MethodByName("Queue")
		b.queue = queue.Func
	}
	return b
}

// tracesBatches returns false if db has a tracer that sees only single queries, and so would miss
// BEGIN and the claim.
func tracesBatches(db reflect.Value) bool {
	if conn := db.MethodByName("Conn"); conn.IsValid() {
		db = resultOf(conn)
	}
	config := resultOf(db.MethodByName("Config")).Elem()
	if ofConn := config.FieldByName("ConnConfig"); ofConn.IsValid() {
		config = ofConn.Elem()
	}
	tracer := config.FieldByName("Tracer").Elem()
	if tracer.IsValid() && tracer.Type().String() == "*multitracer.Tracer" {
		return tracer.Elem().FieldByName("BatchTracers").Len() >= tracer.Elem().FieldByName("QueryTracers").Len()
	}
	return !tracer.IsValid() || tracer.MethodByName("TraceBatchQuery").IsValid()
}

// pgxResults is the part of pgx.BatchResults that sendWithBegin needs.
type pgxResults[T any, R Row] interface {
	QueryRow() R
	Close() error
	Tx() T
}

// sendWithBegin sends BEGIN and a query as one batch, and scans the query's row.
func (l *pgxLink[T, R, O]) sendWithBegin(ctx context.Context, b *pgxBatcher, query string, args, dest []any) (err error) {
	began := time.Now()
	batch := reflect.New(b.queue.Type().In(0).Elem())
	batch.Interface().(interface{ BeginTx(O) }).BeginTx(l.from.options)
	b.queue.CallSlice([]reflect.Value{batch, reflect.ValueOf(query), reflect.ValueOf(args)})
	results := b.send.Call([]reflect.Value{reflect.ValueOf(ctx), batch})[0].Interface().(pgxResults[T, R])
	// Even if BEGIN has failed, only a rollback gives the connection back to its pool.
	l.tx, l.begun = results.Tx(), true
	defer func() {
		if closed := results.Close(); err == nil {
			err = closed
		}
	}()
	if err := results.QueryRow().Scan(); !errors.Is(err, sql.ErrNoRows) {
		return l.firstResultError(err, query, began)
	}
	return results.QueryRow().Scan(dest...)
}

// firstResultError returns the error that BEGIN or the query would have had alone. pgx prepares all
// statements of a batch first, and reports a failure with the first result.
func (l *pgxLink[T, R, O]) firstResultError(err error, query string, began time.Time) error {
	if preparing, ok := errors.AsType[pgxPrepareError](err); ok {
		err = preparing.Unwrap()
		if preparing.SQL() == query && !wasDead(err, time.Since(began)) {
			return err
		}
	}
	return beginError{l.markIfDead(err, began)}
}

// pgxPrepareError is a pgx.ErrPreprocessingBatch.
type pgxPrepareError interface {
	error
	SQL() string
	Unwrap() error
}

// beginError is an error from before the claim, such as that of a login or of a pool's hook. Advice
// on the table would mislead.
type beginError struct{ error }
