package protocol

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"strings"
)

// Stamp is a time at which a nonce was already there, in microseconds since 1970. It is stored
// beside the marker:
//
//	<the nonce's random bits, or the claim> <the nodes' time> <the client's time> <checksum>
type Stamp struct{ Nodes, Client int64 }

// maxMicros is in the year 2255. Differences of such times fit into a time.Duration.
const maxMicros = 9e15

// IsValid returns whether both times can be stored.
func (s Stamp) IsValid() bool {
	return min(s.Nodes, s.Client) > 0 && max(s.Nodes, s.Client) < maxMicros
}

// Watch is what a stamp counts for. The checksum covers all of it, and the times: one wrong digit
// could end a wait.
type Watch struct {
	Nonce Marker
	Claim string    // instead of a nonce: the record of a claim to a seat
	Run   Run       // the server's, for old data may bring a nonce back with its stamp
	By    Agreement // the clients that watch. Others may have read fewer clocks
}

// Field returns the field of the state hash that has the stamp. Clients with other settings than
// the nonce's leave its clients' stamp alone.
func (w Watch) Field() string {
	if w.Claim != "" {
		return ClaimedField
	}
	if w.Nonce.Settings() == w.By.String() {
		return SinceField
	}
	return ContestedField
}

// Format returns the text to store.
func (w Watch) Format(s Stamp) string {
	state := cmp.Or(w.Claim, w.Nonce.parts().state)
	text := fmt.Sprintf("%s %d %d", state[strings.LastIndexAny(state, "= ")+1:], s.Nodes, s.Client)
	return fmt.Sprintf("%s %08x", text, crc32.ChecksumIEEE(fmt.Appendln(nil, text, w.Nonce, w.Run, w.By)))
}

// Parse is the inverse of Format. ok is false if text is damaged, or of another watch.
func (w Watch) Parse(text string) (s Stamp, ok bool) {
	_, times, _ := strings.Cut(text, " ")
	if _, err := fmt.Sscanf(times, "%d %d", &s.Nodes, &s.Client); err != nil || !s.IsValid() || text != w.Format(s) {
		return Stamp{}, false
	}
	return s, true
}
