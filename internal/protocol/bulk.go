package protocol

// The words that begin a bulk call, see bulk.lua.
const (
	BulkAcquireWord = "acquires"
	BulkUnlockWord  = "unlocks"
)

// SharesBulkWith returns whether q and other may be in one bulk call.
func (q *Question) SharesBulkWith(other *Question) bool {
	return q.Op == other.Op && q.isPlain() && other.isPlain() && (q.Op == Unlock || q.Millis == other.Millis)
}

// isPlain returns whether q acquires or unlocks one key for a writer, and does nothing about its
// queue unless the key is taken.
func (q *Question) isPlain() bool {
	if len(q.Keys) != 1 || q.Token == "" || q.Token[0] == ReaderMark[0] {
		return false
	}
	return q.Op == Unlock && q.Next.text == "" || q.Op == Acquire && !q.Place.hasStanding()
}

// appendBulk appends the questions of a bulk call.
func (c *Call) appendBulk(args []any) []any {
	if c.Questions[0].Op == Unlock {
		args = append(args, BulkUnlockWord)
		for _, q := range c.Questions {
			args = append(args, &q.Token)
		}
		return args
	}
	args, c.places = append(args, BulkAcquireWord, &c.Questions[0].Millis, &c.places), c.places[:0]
	for _, q := range c.Questions {
		args, c.places = append(args, &q.Token, &q.Fence), append(append(c.places, q.Place...), ' ')
	}
	return args
}
