package token

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/redlock/redlock/internal/protocol"
)

// Handoff is the content of the string with which one process passes a lock to another.
//
// That string is a stored format. In unpadded URL-safe base64, it has a CRC-32 of the rest, a
// CRC-32 of the keyspace, and then the token and the resources, each after its length as a varint.
type Handoff struct {
	Token           string
	Resources       []string // DecodeHandoff does not check them
	Permit, Permits int      // which permit of how many; both 0 unless the resource is a semaphore
}

// permitFormat follows the name of a semaphore. It is a reserved name, so no resource can be
// mistaken for it.
const permitFormat = protocol.Reserved + protocol.PermitPart + "%d/%d"

// Encode returns the string for pools of this keyspace.
func (l Handoff) Encode(keyspace protocol.Keyspace) string {
	texts := append([]string{l.Token}, l.Resources...)
	if l.Permits > 0 {
		texts = append(texts, fmt.Sprintf(permitFormat, l.Permit, l.Permits))
	}
	body := binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(keyspace.State())))
	for _, text := range texts {
		body = append(binary.AppendUvarint(body, uint64(len(text))), text...)
	}
	return base64.RawURLEncoding.EncodeToString(append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(body)), body...))
}

// DecodeHandoff reads a result of Encode. Its errors do not show the string, which is a secret.
func DecodeHandoff(keyspace protocol.Keyspace, encoded string) (Handoff, error) {
	damaged := fmt.Errorf("this is no string from Handoff, or it was damaged on the way: it has %d bytes", len(encoded))
	all, err := base64.RawURLEncoding.DecodeString(strings.TrimSpace(encoded))
	if err != nil || len(all) < 8 || binary.BigEndian.Uint32(all) != crc32.ChecksumIEEE(all[4:]) {
		return Handoff{}, damaged
	}
	if binary.BigEndian.Uint32(all[4:]) != crc32.ChecksumIEEE([]byte(keyspace.State())) {
		return Handoff{}, errors.New("the string from Handoff is of a pool with another WithKeyPrefix")
	}
	var texts []string
	for rest := all[8:]; len(rest) > 0; {
		size, n := binary.Uvarint(rest)
		if n <= 0 || size > uint64(len(rest)-n) {
			return Handoff{}, damaged
		}
		texts = append(texts, string(rest[n:n+int(size)]))
		rest = rest[n+int(size):]
	}
	if len(texts) < 2 {
		return Handoff{}, damaged
	}
	if _, ok := Read(texts[0]); !ok {
		return Handoff{}, damaged
	}
	var i, n int
	if _, err := fmt.Sscanf(texts[len(texts)-1], permitFormat, &i, &n); err == nil && len(texts) == 3 && 0 <= i && i < n && n <= protocol.MaxPermits {
		return Handoff{Token: texts[0], Resources: texts[1:2], Permit: i, Permits: n}, nil
	}
	return Handoff{Token: texts[0], Resources: texts[1:]}, nil
}
