package token

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

const (
	keyspace   = protocol.Keyspace("lock:")
	owner      = "AAAAAAAAAAAAAAAAAAAAAB 1"
	ownerField = "\x18" + owner
)

// seal puts valid checksums before any fields.
func seal(fields string) string {
	body := append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(keyspace.State()))), fields...)
	return base64.RawURLEncoding.EncodeToString(append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(body)), body...))
}

func TestTheStoredFormatStays(t *testing.T) {
	require.Equal(t, seal(ownerField+"\x01a\x02bc"), Handoff{Token: owner, Resources: []string{"a", "bc"}}.Encode(keyspace))
}

func TestDecodeReadsWhatEncodeWrote(t *testing.T) {
	for name, c := range map[string]struct {
		resources       []string
		permit, permits int
	}{
		"one resource":          {resources: []string{"a"}},
		"long and binary names": {resources: []string{"\x00\xff", strings.Repeat("a", 300)}},
		"the first permit":      {[]string{"a"}, 0, 1},
		"the last permit":       {[]string{"a"}, protocol.MaxPermits - 1, protocol.MaxPermits},
	} {
		t.Run(name, func(t *testing.T) {
			want := Handoff{owner, c.resources, c.permit, c.permits}
			got, err := DecodeHandoff(keyspace, " "+want.Encode(keyspace)+"\n")
			require.NoError(t, err)
			require.Equal(t, want, got)
		})
	}
}

func TestDecodeRefusesABadStringWithoutShowingIt(t *testing.T) {
	for name, c := range map[string]struct {
		encoded, why string
	}{
		"no base64":             {"???", "damaged"},
		"only a checksum":       {"AAAAAA", "damaged"},
		"a wrong checksum":      {"AAAA" + seal(ownerField + "\x01a")[4:], "damaged"},
		"no resource":           {seal(ownerField), "damaged"},
		"no token":              {seal("\x01a\x01b"), "damaged"},
		"a length past the end": {seal(ownerField + "\x02a"), "damaged"},
		"half a length":         {seal(ownerField + "\x80"), "damaged"},
		"another keyspace":      {Handoff{Token: owner, Resources: []string{"a"}}.Encode("other:"), "WithKeyPrefix"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := DecodeHandoff(keyspace, c.encoded)
			require.ErrorContains(t, err, c.why)
			require.NotContains(t, err.Error(), c.encoded)
		})
	}
}
