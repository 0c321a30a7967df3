package peer

import (
	"strconv"
)

func bulk(out []byte, s string) []byte {
	out = append(out, '$')
	out = strconv.AppendInt(out, int64(len(s)), 10)
	out = append(out, "\r\n"...)
	out = append(out, s...)
	return append(out, "\r\n"...)
}

func number(out []byte, n int64) []byte { return header(out, ':', n) }

func array(out []byte, n int) []byte { return header(out, '*', int64(n)) }

func header(out []byte, kind byte, n int64) []byte {
	out = append(out, kind)
	out = strconv.AppendInt(out, n, 10)
	return append(out, "\r\n"...)
}

func failure(out []byte, text string) []byte {
	out = append(out, '-')
	out = append(out, text...)
	return append(out, "\r\n"...)
}

func nothing(out []byte) []byte { return append(out, "$-1\r\n"...) }
