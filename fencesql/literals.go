package fencesql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
)

// literals are a claim's rows for MySQL and SQLite, whose upserts cannot count and need a second
// statement for that. They are only digests and numbers. As parameters they would have a limit, and
// cost a round trip to prepare.
type literals []row

func (l literals) upsert(ctx context.Context, query queryRow, table, now, onConflict string) error {
	values := l.join(func(r row) string { return "(" + tuple(r) + ", " + now + ")" })
	err := query(ctx, fmt.Sprintf("INSERT INTO %s (%s) VALUES %s %s", table, columns, values, onConflict)).Scan()
	if errors.Is(err, sql.ErrNoRows) {
		return nil
	}
	return err
}

// whereOurs is the condition for the rows that have the claim's token and owner.
func (l literals) whereOurs() string {
	return " WHERE " + l.byKey() + " AND (resource, fence, owner) IN (" + l.join(func(r row) string { return "(" + tuple(r) + ")" }) + ")"
}

func (l literals) byKey() string {
	return "resource IN (" + l.join(func(r row) string { return hexLiteral(r.resource) }) + ")"
}

func (l literals) join(format func(row) string) string {
	texts := make([]string, len(l))
	for i, r := range l {
		texts[i] = format(r)
	}
	return strings.Join(texts, ", ")
}

func tuple(r row) string {
	return fmt.Sprintf("%s, %d, %s", hexLiteral(r.resource), r.fence, hexLiteral(r.owner))
}

func hexLiteral(d digest) string { return fmt.Sprintf("X'%x'", d) }
