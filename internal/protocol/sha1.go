package protocol

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"
)

const sha1BlockSize = 64

// SHA1Hex returns the SHA-1 of text (FIPS 180-4, section 6.1) in lower-case hex. That is the name
// that Redis gives to a script, and what redis.sha1hex returns in one. These names protect nothing.
//
// crypto/sha1 panics under GODEBUG=fips140=only. From Go 1.26 on, fips140.WithoutEnforcement can
// replace this function.
func SHA1Hex(text string) string {
	padded := append([]byte(text), 0x80)
	for len(padded)%sha1BlockSize != sha1BlockSize-8 {
		padded = append(padded, 0)
	}
	padded = binary.BigEndian.AppendUint64(padded, 8*uint64(len(text)))

	h := [5]uint32{0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476, 0xc3d2e1f0}
	for block := range slices.Chunk(padded, sha1BlockSize) {
		h = sha1Compress(h, block)
	}
	return fmt.Sprintf("%08x%08x%08x%08x%08x", h[0], h[1], h[2], h[3], h[4])
}

// sha1Compress returns the state after one more block.
func sha1Compress(h [5]uint32, block []byte) [5]uint32 {
	var w [80]uint32
	a, b, c, d, e := h[0], h[1], h[2], h[3], h[4]
	for t := range w {
		if t < 16 {
			w[t] = binary.BigEndian.Uint32(block[4*t:])
		} else {
			w[t] = bits.RotateLeft32(w[t-3]^w[t-8]^w[t-14]^w[t-16], 1)
		}
		var f, k uint32
		switch t / 20 {
		case 0:
			f, k = b&c|^b&d, 0x5a827999
		case 1:
			f, k = b^c^d, 0x6ed9eba1
		case 2:
			f, k = b&c|b&d|c&d, 0x8f1bbcdc
		case 3:
			f, k = b^c^d, 0xca62c1d6
		}
		a, b, c, d, e = bits.RotateLeft32(a, 5)+f+e+k+w[t], a, bits.RotateLeft32(b, 30), c, d
	}
	return [5]uint32{h[0] + a, h[1] + b, h[2] + c, h[3] + d, h[4] + e}
}
