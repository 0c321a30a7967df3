package resp

import "bytes"

// Scanner finds the ends of values in a stream that passes by in pieces. It never waits for input
// and never fails, because a proxy must pass on whatever comes: a line that is not RESP counts as a
// value.
type Scanner struct {
	line   []byte // the beginning of a line that is not complete
	body   int    // how many bytes of a string are missing
	values int    // how many values are missing, on all levels together
	push   bool
}

// Idle returns whether the stream is between two values.
func (s *Scanner) Idle() bool { return s.values == 0 }

// Push returns whether the latest value is a push message, not a reply.
func (s *Scanner) Push() bool { return s.push }

// Next reads data, which must not be empty, up to the end of the present value. It returns how many
// bytes that took, and whether the value is complete.
func (s *Scanner) Next(data []byte) (used int, done bool) {
	if s.Idle() {
		s.values, s.push = 1, data[0] == '>'
	}
	for used < len(data) && !s.Idle() {
		rest := data[used:]
		if s.body > 0 {
			n := min(s.body, len(rest))
			s.body, used = s.body-n, used+n
		} else if n := bytes.IndexByte(rest, '\n') + 1; n > 0 {
			h, _ := parseHeader(append(s.line, rest[:n]...))
			s.line, s.body, s.values, used = s.line[:0], h.body, s.values+h.elems, used+n
		} else {
			s.line = append(s.line, rest...)
			return len(data), false
		}
		if s.body == 0 {
			s.values--
		}
	}
	return used, s.Idle()
}
