package protocol

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
)

// The lengths in a token, in bytes. Package token writes and reads tokens.
const (
	TokenBitsLen = 22 // 128 random bits in base64
	MaxLabel     = 64
	// MaxToken does not include ReaderMark. Nodes show one byte more of a foreign value, never all
	// of it.
	MaxToken = TokenBitsLen + 1 + 13 + 1 + MaxLabel
)

// A revoked lock's keys hold a mark: its token, with RevokedPrefix and the token's ID in place of
// the random bits.
const (
	RevokedPrefix = "!!!!!!!!!!!!!!"
	TokenIDLen    = 8 // hexadecimal digits of the token's SHA-1
)

// Revocation is a call of RevokeScript.
type Revocation struct {
	Key, Readers string        // of the lock, and of the list of its readers
	ID           string        // of the token; empty: only an existing mark is prolonged
	Least, Most  time.Duration // bounds for how long the mark lasts
}

// Command returns the call, whose script must be loaded. Its result is how long the mark lasts on
// that server; 0 if there is neither the token nor a mark.
func (r Revocation) Command() *redis.DurationCmd {
	return redis.NewDurationCmd(context.Background(), time.Millisecond,
		"evalsha", RevokeScript().Digest, 2, r.Key, r.Readers, r.ID, r.Least.Milliseconds(), r.Most.Milliseconds())
}
