package wire

import "github.com/redlock/redlock/internal/reason"

// What a reply to one of our requests may look like. A server is free to lie: go-redis allocates
// what a length header announces and recurses into nested replies, so both are bounded before it
// sees them.
const (
	maxReplyBulk  = 1 << 20 // bytes of one string
	maxReplyItems = 1 << 14 // elements of one array or map: CLUSTER SLOTS may have one per slot
	maxReplyDepth = 16      // arrays within arrays
	maxReplyLine  = 64 << 10
)

// ErrMalformed ends a connection whose replies break the protocol or these bounds.
const ErrMalformed = reason.Text("sent something that is not a Redis reply, or one too large to be meant for us")

// replyShape follows the framing of a RESP2 or RESP3 stream, byte by byte, without keeping any of
// it. https://redis.io/docs/latest/develop/reference/protocol-spec/
type replyShape struct {
	kind  byte               // first byte of the header line being read; 0 between lines
	line  int                // its length so far
	size  int                // the number it announces
	neg   bool               // "-1": a nil
	skip  int                // bytes of a string still to come, with its line end
	depth int                // open arrays and maps
	open  [maxReplyDepth]int // how many elements each still lacks
}

// accept takes the next bytes of the stream; false means that no sane reply goes on like this.
func (s *replyShape) accept(p []byte) bool {
	for len(p) > 0 {
		if s.skip > 0 {
			n := min(s.skip, len(p))
			s.skip -= n
			p = p[n:]
			continue
		}
		c := p[0]
		p = p[1:]
		if s.kind == 0 {
			s.kind, s.line, s.size, s.neg = c, 0, 0, false
			if c == '-' && s.depth > 0 {
				// go-redis stops reading at a nested error and takes the rest for the next reply
				// (v9.23.0).
				return false
			}
			continue
		}
		if c == '\n' {
			if !s.endLine() {
				return false
			}
			s.kind = 0
			continue
		}
		if s.line++; s.line > maxReplyLine {
			return false
		}
		if s.sized() && !s.digit(c) {
			return false
		}
	}
	return true
}

// sized says whether the line's number is a length.
func (s *replyShape) sized() bool { return s.isBulk() || s.isAggregate() }

func (s *replyShape) isBulk() bool { return s.kind == '$' || s.kind == '=' || s.kind == '!' }

func (s *replyShape) isAggregate() bool {
	switch s.kind {
	case '*', '%', '~', '>', '|':
		return true
	}
	return false
}

func (s *replyShape) digit(c byte) bool {
	switch {
	case c == '\r':
		return true
	case c == '-' && s.line == 1:
		s.neg = true
		return true
	case c < '0' || c > '9':
		return false
	}
	s.size = s.size*10 + int(c-'0')
	return s.size <= maxReplyBulk
}

// endLine opens what the header announced, or counts it as an element of what is open.
func (s *replyShape) endLine() bool {
	switch {
	case s.isBulk() && !s.neg:
		s.skip = s.size + len("\r\n")
	case s.isAggregate() && !s.neg && s.size > 0:
		if s.size > maxReplyItems || s.depth == maxReplyDepth {
			return false
		}
		n := s.size
		if s.kind == '%' || s.kind == '|' { // each entry is a key and a value
			n *= 2
		}
		if s.kind == '|' { // attributes precede a reply and are no element themselves
			n++
		}
		s.open[s.depth] = n
		s.depth++
		return true
	}
	for s.depth > 0 {
		if s.open[s.depth-1]--; s.open[s.depth-1] > 0 {
			break
		}
		s.depth--
	}
	return true
}
