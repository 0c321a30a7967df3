package mutants

var sameAsLongForm = check{scriptDir, "TestBulkCallsDoWhatTheirLongFormsDo", "long form:"}

func notInBulk(request string) check {
	return check{scriptDir, "TestOnlyPlainRequestsOfOneKindShareABulkCall", request}
}

// bulkMutants edit the shortcut for plain acquires and unlocks.
var bulkMutants = []mutant{
	{"bulk: nodes without a vote grant", lua("bulk", "votes and not refusal and", "not refusal and"), sameAsLongForm},
	{"bulk: a late call is applied", lua("bulk", "votes and not refusal and", "votes and"), sameAsLongForm},
	{"bulk: a held key is overwritten", lua("bulk", "token, 'NX', 'PX', ttl)", "token, 'PX', ttl)"), sameAsLongForm},
	{"bulk: a key without expiry", lua("bulk", "token, 'NX', 'PX', ttl)", "token, 'NX')"), sameAsLongForm},
	{"bulk: a fence equal to its counter", lua("bulk", "counters[stripe] < fence", "counters[stripe] <= fence"), sameAsLongForm},
	{"bulk: no proposal is a fence", lua("bulk", " and fence ~= NO_FENCE", ""), sameAsLongForm},
	{"bulk: a request does not see the fences before it", lua("bulk", "served = fence, stripe", "served = counters[stripe], stripe"), sameAsLongForm},
	{"bulk: fences are not stored", lua("bulk", "served > 0 and raised or nil", "nil"), sameAsLongForm},
	{"bulk: a refused SET is a grant", lua("bulk", "if not set or set.err then", "if not set then"),
		check{"integration/suites/scripts", "TestBulkCallsFailAsTheirLongFormsDo/-set", "long form:"}},
	{"bulk: grants without stored fences", lua("lock", "replies, served or 1)", "replies, served and 0 or 1)"),
		check{"integration/suites/scripts", "TestBulkCallsFailAsTheirLongFormsDo/-hset", "1+len(lines)"}},
	{"bulk: a refused DEL is a release", lua("bulk", "type(call('DEL', unpack(KEYS, 1, served))) == 'number'", "call('DEL', unpack(KEYS, 1, served))"),
		check{"integration/suites/scripts", "TestBulkCallsFailAsTheirLongFormsDo/-del", "long form:"}},
	{"bulk: another's key is deleted", lua("bulk", "value ~= ARGV[at + i] or", "value == '' or"), sameAsLongForm},
	{"bulk: keys behind an obstacle are deleted", lua("bulk", "unpack(KEYS, 1, served)", "unpack(KEYS, 1, #KEYS - 1)"), sameAsLongForm},
	{"bulk: waiters are not woken", lua("bulk", "unpack(queues)) == 0", "unpack(queues)) ~= 0"), sameAsLongForm},
	{"bulk: waiters are not woken under the minimal ACL rule", lua("bulk", "noQueues = {}, false", "noQueues = {}, true"), sameAsLongForm},
	{"bulk: refused commands are tried", lua("bulk", "return known and allowed", "return true"),
		check{"integration/suites/operations", "TestBulkCallsNeedNoFurtherRight", "the ACL log"}},
	{"bulk: the rest waits under the first place", lua("bulk", "from = space + 1", "from = 1"), sameAsLongForm},
	{"bulk: the rest gets the first counters", lua("lock", "stripe + served", "stripe"), sameAsLongForm},
	{"bulk: the shortcut is never taken", lua("bulk", "    served = i\n", ""),
		check{scriptDir, "TestBulkCallsDoWhatTheirLongFormsDo", "the share of calls"}},

	{"bulk: all get the first TTL", one(scriptDir+"/bulk.go", "q.Millis == other.Millis", "true"), notInBulk("two TTLs")},
	{"bulk: a reader is served as a writer", one(scriptDir+"/bulk.go", " || q.Token[0] == ReaderMark[0]", ""), notInBulk("a reader")},
	{"bulk: a fair caller passes the queue", one(scriptDir+"/bulk.go", " && !q.Place.hasStanding()", ""), notInBulk("a caller that queues")},
	{"bulk: an unlock loses its action", one(scriptDir+"/bulk.go", ` && q.Next.text == ""`, ""), notInBulk("an action")},
}
