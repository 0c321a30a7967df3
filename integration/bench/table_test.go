package bench

import (
	"fmt"
	"time"

	"github.com/redlock/redlock/integration/markdown"
)

// table collects results, and prints them as Markdown.
type table struct {
	rows [][]string // the first is the header
}

// times is a ratio.
type times float64

// versus returns a ratio for a table, or nil if the peer has no figure.
func versus[T figure](own, peer T) any {
	if peer == 0 {
		return nil
	}
	return times(float64(own) / float64(peer))
}

// decimal is a number that is shown with two decimals.
type decimal float64

// micros is a time in microseconds.
type micros float64

func newTable(header ...string) *table { return &table{rows: [][]string{header}} }

// add appends a row. A duration is shown in milliseconds, a float64 without decimals, and nil as a
// dash.
func (t *table) add(cells ...any) {
	var row []string
	for _, cell := range cells {
		row = append(row, format(cell))
	}
	t.rows = append(t.rows, row)
}

func format(cell any) string {
	switch v := cell.(type) {
	case nil:
		return "-"
	case times:
		return fmt.Sprintf("%.2f x", v)
	case decimal:
		return fmt.Sprintf("%.2f", v)
	case micros:
		return fmt.Sprintf("%.0f µs", v)
	case float64:
		return fmt.Sprintf("%.0f", v)
	case time.Duration:
		switch ms := v.Seconds() * 1000; {
		case ms < 10:
			return fmt.Sprintf("%.2f ms", ms)
		case ms < 100:
			return fmt.Sprintf("%.1f ms", ms)
		default:
			return fmt.Sprintf("%.0f ms", ms)
		}
	}
	return fmt.Sprint(cell)
}

// print prints the table, unless it has no rows.
func (t *table) print() {
	if len(t.rows) > 1 {
		fmt.Println(markdown.Table(t.rows))
	}
}
