package protocol

import (
	"crypto/fips140"
	"crypto/sha1"
	"encoding/hex"
)

// SHA1Hex returns the SHA-1 of text in lower-case hex. That is the name that Redis gives to a
// script, and what redis.sha1hex returns in one. These names protect nothing, so they are computed
// under GODEBUG=fips140=only, too.
func SHA1Hex(text string) string {
	var sum [sha1.Size]byte
	fips140.WithoutEnforcement(func() { sum = sha1.Sum([]byte(text)) })
	return hex.EncodeToString(sum[:])
}
