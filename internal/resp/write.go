package resp

import "strconv"

// AppendCommand appends an array of bulk strings.
func AppendCommand(out []byte, args ...string) []byte {
	out = AppendArray(out, len(args))
	for _, arg := range args {
		out = AppendBulk(out, arg)
	}
	return out
}

// AppendArray appends the header of an array. The caller appends its n elements.
func AppendArray(out []byte, n int) []byte { return appendHeader(out, Array, int64(n)) }

// AppendBulk appends a bulk string.
func AppendBulk(out []byte, s string) []byte {
	return append(append(appendHeader(out, Bulk, int64(len(s))), s...), crlf...)
}

// AppendNull appends the null of RESP2.
func AppendNull(out []byte) []byte { return appendHeader(out, Bulk, -1) }

func appendHeader(out []byte, kind Kind, n int64) []byte {
	return append(strconv.AppendInt(append(out, byte(kind)), n, 10), crlf...)
}
