package mutants

const scriptDir = "internal/protocol"

func lua(file, old, new string) []edit { return one(scriptDir+"/"+file+".lua", old, new) }

// transcript names a file and a case, and a piece of the first step that differs.
func transcript(name, step string) check { return check{scriptDir, "TestTranscripts/" + name, step} }

// scriptMutants edit the Lua.
var scriptMutants = []mutant{
	// Acquire, renew and release.
	{"acquire overwrites a held key",
		lua("acquire", "token, 'NX', 'PX', ttl)", "token, 'PX', ttl)"),
		transcript("acquire/is denied by another's key", "-> 1 granted")},
	{"key set without expiry",
		lua("acquire", "token, 'NX', 'PX', ttl)", "token, 'NX')"),
		transcript("acquire/grants a free key, and the same token again with another fence", "a = mine;")},
	{"nodes without a vote grant",
		lua("acquire", "if refusal or not votes then", "if refusal then"),
		transcript("acquire/needs the expected marker", "-> 1 granted")},
	{"nodes without a vote confirm renewals",
		lua("renew", "votes and vote or NO_VOTE_OURS", "vote"),
		transcript("renew/keeps the keys without it, but does not vote", "-> 1 ours")},
	{"refill answered as a confirmation",
		lua("renew", "refilled and REFILLED or GRANTED", "GRANTED"),
		transcript("renew/refills what is missing", "-> 1 ours")},
	{"latest second not checked",
		lua("state", "micros >= (lastSecond + 1) * 1000000", "false"),
		transcript("acquire/is late after it", "-> 1 granted")},
	{"late renewal applied",
		lua("renew", "if not refusal then", "if true then"),
		transcript("renew/is late after its last second", "-> 2 refilled")},
	{"renewal overwrites another's key",
		lua("keys", "if not yields then", "if not yields and (place ~= HELD_PLACE or value.err) then"),
		transcript("renew/writes nothing unless every key is ours", "b = mine")},
	{"release without comparing",
		lua("release", "value == token and token ~= ''", "value ~= ''"),
		transcript("release/leaves others' keys and foreign data", "a is gone")},
	{"MultiLock takes what is free",
		lua("keys", "if value ~= token then", "if value ~= token and (first == last or value == '') then"),
		transcript("acquire/is denied by one of several keys", "-> 1 granted")},

	// Fences.
	{"raised where it is not ours",
		lua("renew", "not refusal and fence", "fence"),
		transcript("renew/writes nothing unless every key is ours", "[7] = #700")},
	{"granted without storing the fence",
		lua("lock", "if raised then", "if false then"),
		transcript("state/a fence is the proposal, or one more than the counter", "[7] = #700")},
	{"a fence given twice",
		lua("state", "if highest >= fence then", "if highest > fence then"),
		transcript("state/a fence is the proposal, or one more than the counter", "#702 -> 1 granted")},
	{"MultiLock reads its first counter only",
		lua("state", "if counters[ARGV[i]] > highest then", "if false then"),
		transcript("state/several keys get one fence above all their counters", "-> 1 granted")},
	{"renewal lowers a counter",
		lua("state", "if counters[stripe] < fence then", "if true then"),
		transcript("state/a renewal raises what is below its fence", "[8] = #700")},

	// Waiting.
	{"another's lock taken for an offer",
		lua("keys", "left >= 0 and left <= OFFER_MS and ", ""),
		transcript("queue/another's lock is no offer", "-> 1 granted")},
	{"another's lock taken for an offer just before it expires",
		lua("queue", " and string.find(value, OFFER_PATTERN)", ""),
		transcript("queue/another's lock is no offer", "-> 1 granted")},
	{"an earlier offer overwritten",
		lua("queue", " and (place < value or isOfferTo(value, place))", ""),
		transcript("queue/an offer is refused to all others", "-> 1 granted")},

	// Readers.
	{"a reader that leaves frees the key for all",
		lua("readers", "return left <= 0", "return true"),
		transcript("readers/the key stays until the last reader leaves", "a is gone")},
	{"a reader that joins does not keep the key",
		lua("readers", "claim(at, at, SHARED, lasts,", "claim(at, at, SHARED, joins and '1' or ttl,"),
		transcript("readers/the key lasts as long as its longest reader", "a = &readers 3600s")},
	{"a reader that joins shortens the key",
		lua("readers", "extend(at, at, SHARED, lasts,", "extend(at, at, SHARED, ttl,"),
		transcript("readers/the key lasts as long as its longest reader", "a = &readers 20s")},
	{"a reader overtakes a waiting writer",
		lua("readers", "(place == NO_PLACE or writer < place)", "false"),
		transcript("readers/readers wait behind a writer until it gives up", "T3@bob& -> 701")},
	{"who makes the readers' key tells nobody",
		lua("readers", "wakeReaders(key, place or NO_PLACE)", ""),
		transcript("readers/the first reader wakes those that wait", "@bob hears")},
	{"readers are not told that a call to write gave up",
		lua("release", "verb == LEAVE and not ours", "false"),
		transcript("readers/readers wait behind a writer until it gives up", "@bob hears")},

	// Handoff.
	{"a lock that was handed over is set again where it is missing",
		lua("renew", "if op == PROLONG then", "if false then"),
		transcript("handoff/a missing key stays missing", "a = kept")},
	{"a missing key is adopted",
		lua("keys", "yields = value == from", "yields = value == from or left == TTL_MISSING"),
		transcript("handoff/a missing key stays missing", "a = mine")},
	{"who prolongs it overwrites offers",
		lua("renew", "if op == PROLONG then", "if op == PROLONG and redis.call('PTTL', KEYS[first]) < 0 then"),
		transcript("handoff/an offer is not overwritten", "a = kept")},
	{"who did not get it sets it where it is missing",
		lua("release", "ours and giveBack(", "(ours or missing) and giveBack("),
		transcript("handoff/a missing key stays missing", "a = kept")},

	// Markers.
	{"marker replaced without comparing",
		lua("mark", "marker ~= ARGV[1]", "false"),
		transcript("mark/is a compare-and-set", "[marker] = m3")},
	{"new marker lowers counters",
		lua("mark", "counter < ARGV[i + 1]", "true"),
		transcript("mark/only raises counters, and repairs damaged ones", "[8] = #700")},
	{"new marker does not raise counters",
		lua("mark", "counter < ARGV[i + 1]", "false"),
		transcript("mark/only raises counters, and repairs damaged ones", "[6] = #700; redlock:node[9]")},

	// Revocation.
	{"revoked without comparing",
		lua("revoke", "string.sub(redis.sha1hex(token), 1, TOKEN_ID_LEN) == id", "true"),
		transcript("revoke/replaces only the named token", "!00000000")},
	{"revocation leaves the token",
		lua("revoke", "redis.call('SET', key, mark, 'PX', lasts)", ""),
		transcript("revoke/replaces only the named token", "a = !")},
	{"revocation shortens the key",
		lua("revoke", "math.max(left, least, 1)", "math.max(least, 1)"),
		transcript("revoke/a mark lasts as long as the key, within the bounds", "-> 10s")},
	{"revocation frees a key without expiry",
		lua("revoke", "left < 0 and most or ", ""),
		transcript("revoke/the mark of a key without expiry lasts as long as it may", "60000 -> 0.001s")},
	{"marks of a revoked lock end at different times",
		lua("revoke", "tonumber(ARGV[2])", "0"),
		transcript("revoke/a mark lasts as long as the key, within the bounds", "40000 60000 -> 20s")},

	// Requests that arrive late.
	{"a late acquire shortens a reader's lease",
		lua("readers", "'NX', ends, token)", "ends, token)"),
		transcript("readers/a late acquire shortens no reader", "{&one 20s}")},
	{"a key is given back with the adopter's expiry",
		lua("handoff", "key, from, 'PX', decimal(left))", "key, from, 'KEEPTTL')"),
		transcript("handoff/a key is given back only while its try is open", "a = kept 60s")},

	// Losses.
	{"unlock hides that the key is another's",
		lua("release", "loss = lossOf(token, value)", ""),
		transcript("release/unlock reports a missing token", "-> 0 released")},
	{"unlock hides that a reader is gone",
		lua("readers", "if removed == 0 then", "if false then"),
		transcript("release/unlock reports a missing reader", "-> 0 released")},
}
