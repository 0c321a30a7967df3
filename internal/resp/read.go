// Package resp reads and writes the Redis protocol, RESP2 and RESP3, for fake servers, proxies and
// tests. The library does not use it, so a mistake here cannot hide the same mistake there.
package resp

import (
	"bufio"
	"bytes"
	"errors"
	"strconv"
	"strings"
)

// Kind is the first byte of a value.
type Kind byte

// The kinds of RESP2. Its two nulls, $-1 and *-1, are read as the Null of RESP3.
const (
	Status Kind = '+'
	Error  Kind = '-'
	Int    Kind = ':'
	Bulk   Kind = '$'
	Array  Kind = '*'
	Null   Kind = '_'
)

// Value is one reply.
type Value struct {
	Kind  Kind
	Text  string  // of a string, an error or a number
	Elems []Value // of an aggregate; a map has keys and values in turn
}

// ErrSyntax is returned for input that is not RESP, or not a command where one is expected.
var ErrSyntax = errors.New("resp: syntax error")

// Read reads one value. An error reply is a value, too.
func Read(r *bufio.Reader) (Value, error) {
	h, err := readHeader(r)
	if err != nil {
		return Value{}, err
	}
	v := Value{Kind: h.kind, Text: string(h.text)}
	if h.body > 0 {
		v.Text, err = readBody(r, h.body)
	}
	for err == nil && len(v.Elems) < h.elems {
		var elem Value
		elem, err = Read(r)
		v.Elems = append(v.Elems, elem)
	}
	return v, err
}

// ReadCommand reads one command: an array of one or more bulk strings.
func ReadCommand(r *bufio.Reader) ([]string, error) {
	command, err := readHeader(r)
	if err != nil {
		return nil, err
	}
	if command.kind != Array || command.elems == 0 {
		return nil, ErrSyntax
	}
	args := make([]string, 0, min(command.elems, r.Size())) // a wrong length must not cost memory
	for range command.elems {
		h, err := readHeader(r)
		if err != nil {
			return nil, err
		}
		if h.kind != Bulk {
			return nil, ErrSyntax
		}
		arg, err := readBody(r, h.body)
		if err != nil {
			return nil, err
		}
		args = append(args, arg)
	}
	return args, nil
}

const crlf = "\r\n"

// header is the first line of a value.
type header struct {
	kind  Kind
	text  []byte // the value, if it has only this line
	body  int    // how many bytes follow, with their CRLF
	elems int    // how many values follow
}

func readHeader(r *bufio.Reader) (header, error) {
	line, err := r.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		start := bytes.Clone(line)
		line, err = r.ReadBytes('\n')
		line = append(start, line...)
	}
	if err != nil {
		return header{}, err
	}
	return parseHeader(line)
}

func parseHeader(line []byte) (header, error) {
	line, ok := bytes.CutSuffix(line, []byte(crlf))
	if !ok || len(line) == 0 {
		return header{}, ErrSyntax
	}
	kind, rest := Kind(line[0]), line[1:]
	switch kind {
	case Status, Error, Int, Null, '#', ',', '(': // boolean, double, big number
		return header{kind: kind, text: rest}, nil
	}
	const longest = 512 << 20 // Redis' default limit
	switch n, err := strconv.Atoi(string(rest)); {
	case n == -1 && (kind == Bulk || kind == Array):
		return header{kind: Null}, nil
	case err != nil, n < 0, n > longest:
	case kind == Bulk, kind == '=', kind == '!': // verbatim string, bulk error
		return header{kind: kind, body: n + len(crlf)}, nil
	case kind == Array, kind == '~', kind == '>': // set, push
		return header{kind: kind, elems: n}, nil
	case kind == '%', kind == '|': // map, attributes
		return header{kind: kind, elems: 2 * n}, nil
	}
	return header{}, ErrSyntax
}

// readBody reads size bytes, and returns them without their CRLF.
func readBody(r *bufio.Reader, size int) (string, error) {
	if p, err := r.Peek(size); err == nil && bytes.HasSuffix(p, []byte(crlf)) {
		text := string(p[:size-len(crlf)])
		_, err = r.Discard(size)
		return text, err
	}
	var long strings.Builder
	long.Grow(min(size, 64<<10)) // enough for a script; a header alone must not claim more
	for long.Len() < size {
		p, err := r.Peek(min(size-long.Len(), r.Size()))
		if err != nil {
			return "", err
		}
		long.Write(p)
		_, _ = r.Discard(len(p))
	}
	if text, ok := strings.CutSuffix(long.String(), crlf); ok {
		return text, nil
	}
	return "", ErrSyntax
}
