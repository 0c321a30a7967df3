package protocol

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
