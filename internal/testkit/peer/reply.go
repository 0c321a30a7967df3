package peer

import (
	"strconv"

	"github.com/redlock/redlock/internal/resp"
)

var (
	done       = status("OK")
	null       = resp.Value{Kind: resp.Null}
	wrongType  = failure("WRONGTYPE Operation against a key holding the wrong kind of value")
	notInteger = failure("ERR value is not an integer or out of range")
	badSyntax  = failure("ERR syntax error")
	noAccess   = failure("NOPERM this user has no permissions to access one of the keys used as arguments")
)

func status(text string) resp.Value { return resp.Value{Kind: resp.Status, Text: text} }

func failure(text string) resp.Value { return resp.Value{Kind: resp.Error, Text: text} }

func bulk(text string) resp.Value { return resp.Value{Kind: resp.Bulk, Text: text} }

func array(elems ...resp.Value) resp.Value { return resp.Value{Kind: resp.Array, Elems: elems} }

func number[T int | int64](n T) resp.Value {
	return resp.Value{Kind: resp.Int, Text: strconv.FormatInt(int64(n), 10)}
}

// raw returns a reply that is sent as it is, even if it is not RESP.
func raw(text string) resp.Value { return resp.Value{Text: text} }

func appendReply(out []byte, v resp.Value) []byte {
	switch v.Kind {
	case resp.Status, resp.Error, resp.Int:
		return append(append(append(out, byte(v.Kind)), v.Text...), "\r\n"...)
	case resp.Bulk:
		return resp.AppendBulk(out, v.Text)
	case resp.Null:
		return resp.AppendNull(out)
	case resp.Array:
		out = resp.AppendArray(out, len(v.Elems))
		for _, e := range v.Elems {
			out = appendReply(out, e)
		}
		return out
	}
	return append(out, v.Text...)
}
