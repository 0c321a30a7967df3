package roster

import (
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/redlock/redlock/internal/reason"
)

// A roster is stored as one line. All numbers are hexadecimal.
//
//	roster/1 <own seat>.<1 if its delay is over>.<own record> <record of seat 0> ... <CRC-32>
//	a record: <generation>.<run>.<name>.<entry>
const (
	anyFormat = "roster/" // begins the rosters of all versions
	format    = anyFormat + "1 "

	recordLen = 4             // numbers in a record
	claimLen  = 2 + recordLen // numbers in the server's own claim
	// maxGeneration is the generation from which on a record counts as damaged, so that the next
	// generation cannot overflow.
	maxGeneration = 1 << 62
)

// Why a stored roster cannot be read.
const (
	errDamaged = reason.Text("its stored list of nodes is damaged: this client replaces it, and a restart delay begins. " +
		"Let nothing else write under the key prefix")
	errNewer = reason.Text("a newer version has written its stored list of nodes: this client replaces it, and a restart delay begins. " +
		"Upgrade this client")
)

// String returns the text to store.
func (r Roster) String() string {
	delayOver := 0
	if r.Own.DelayOver {
		delayOver = 1
	}
	text := r.Own.append(fmt.Appendf(nil, "%s%x.%x.", format, r.Own.Seat, delayOver))
	for _, each := range r.Seats {
		text = each.append(append(text, ' '))
	}
	return string(text) + checksum(string(text))
}

// String returns the record as a roster stores it.
func (r Record) String() string { return string(r.append(nil)) }

func (r Record) append(text []byte) []byte {
	return fmt.Appendf(text, "%x.%x.%x.%x", r.Generation, r.Run, r.Name, r.Entry)
}

// checksum returns the last field of a roster that begins with text, including the space before it.
func checksum(text string) string { return fmt.Sprintf(" %08x", crc32.ChecksumIEEE([]byte(text))) }

// Parse reads a stored roster of a keyspace with so many seats. An empty text gives the zero
// Roster. So does a roster with another number of seats, which is left from earlier settings. The
// error says what an operator should know of a text that cannot be read.
func Parse(text string, seats int) (Roster, error) {
	if text == "" {
		return Roster{}, nil
	}
	numbers, err := parseNumbers(text)
	if err != nil || len(numbers) != claimLen+seats*recordLen {
		return Roster{}, err
	}
	// The record of the server's own claim comes first, followed by those of the seats.
	records := make(Seats, 0, 1+seats)
	for n := numbers[claimLen-recordLen:]; len(n) > 0; n = n[recordLen:] {
		r := Record{int64(n[0]), ID(n[1]), ID(n[2]), Entry(n[3])}
		// The generation and the entry must be in range. Only a vacant record may lack a
		// generation, a run or an entry.
		if n[0] >= maxGeneration || n[3] > uint64(entryContender) || min(n[0], n[1], n[3]) == 0 && !r.isVacant() {
			return Roster{}, errDamaged
		}
		records = append(records, r)
	}
	if numbers[0] >= uint64(seats) {
		return Roster{}, errDamaged
	}
	return Roster{records[1:], Claim{records[0], int(numbers[0]), numbers[1] == 1}}, nil
}

// parseNumbers checks the format, the checksum and the length of a stored roster, and returns all
// its numbers but the checksum.
func parseNumbers(text string) (numbers []uint64, _ error) {
	if strings.HasPrefix(text, anyFormat) && !strings.HasPrefix(text+" ", format) {
		return nil, errNewer
	}
	end := max(0, strings.LastIndexByte(text, ' '))
	fields, ok := strings.CutPrefix(text[:end], format)
	if !ok || text[end:] != checksum(text[:end]) {
		return nil, errDamaged
	}
	numbers = make([]uint64, 0, claimLen+recordLen*strings.Count(fields, " "))
	for field := range strings.FieldsFuncSeq(fields, func(r rune) bool { return r == ' ' || r == '.' }) {
		n, err := strconv.ParseUint(field, 16, 64)
		if err != nil {
			return nil, errDamaged
		}
		numbers = append(numbers, n)
	}
	if len(numbers) < claimLen+MinSeats*recordLen || (len(numbers)-claimLen)%recordLen != 0 {
		return nil, errDamaged
	}
	return numbers, nil
}
