package mutants

const (
	lockLua   = "internal/node/lock.lua"
	queueLua  = "internal/waiting/queue.lua"
	markLua   = "internal/protocol/mark.lua"
	revokeLua = "internal/protocol/revoke.lua"
)

// scriptMutants edit the Lua. Their tests run it on a real redis-server.
var scriptMutants = []mutant{
	// Acquire, renew and release.
	{"acquire overwrites a held key",
		one(lockLua, "token, 'NX', 'PX', ttl)", "token, 'PX', ttl)"),
		check{"integration", "TestAcquireScript/is denied by another's key", "requireDenied("}},
	{"key set without expiry",
		one(lockLua, "token, 'NX', 'PX', ttl)", "token, 'NX')"),
		check{"integration", "TestAcquireScript/grants a free key, and the same token again", `"-1ns" is not greater`}},
	{"nodes without a vote grant",
		one(lockLua, "    reply = refusal or not votes and -2", "    reply = refusal"),
		check{"integration", "TestFencesInTheAcquireScript/a server with another marker, or none, writes nothing", "int64(-2)"}},
	{"nodes without a vote confirm renewals",
		one(lockLua, "not votes and 3 or taken", "taken"),
		check{"integration", "TestFencesInTheRenewScript/without the marker ours is prolonged, and no vote", "int64(3)"}},
	{"refill answered as a confirmation",
		one(lockLua, "taken > 0 and 2 or 1", "1"),
		check{"integration", "TestRenewScript/refills what is missing", "int64(2), reply"}},
	{"latest second not checked",
		one(lockLua, "micros >= (latest + 1) * 1000000", "false"),
		check{"integration", "TestAcquireScript/is late after it, and writes nothing", "int64(-1), reply"}},
	{"late renewal applied",
		one(lockLua, "    reply = refusal\n", ""),
		check{"integration", "TestRenewScript/is late after its second, and writes nothing", "int64(-1), reply"}},
	{"renewal overwrites another's key",
		one(queueLua, "(left ~= -2 or from) and not yields", "place and (left ~= -2 or from) and not yields"),
		check{"integration", "TestRenewScript/is not ours if any key is another's, and writes nothing", "int64(0), reply"}},
	{"release without comparing",
		one(queueLua, "missing or owner ~= '' and owner == token or", "missing or owner ~= '' or"),
		check{"integration", "TestReleaseScript/leaves others' keys and foreign data", `s.c.Get(bg, "a")`}},
	{"MultiLock takes what is free",
		one(queueLua, "    if owner ~= token then", "    if owner ~= token and (first == last or owner == '') then"),
		check{"integration", "TestAcquireScript/is denied by one of several keys, and writes none", "requireDenied("}},

	// Fences.
	{"raised where it is not ours",
		one(lockLua, "    if not reply then\n", "    if reply == 0 then call('HSET', state, argv[counter], fence) end\n    if not reply then\n"),
		check{"integration", "TestFencesInTheRenewScript/raises nothing unless every key is ours", `s.counts("7", n10)`}},
	{"granted without storing the fence",
		one(lockLua, "if raised and raised[1] then", "if false then"),
		check{"integration", "TestFencesInTheAcquireScript/a proposal above the counter is the fence, and the counter", `s.counts("7", n700)`}},
	{"a fence given twice",
		one(lockLua, "if top >= fence then", "if top > fence then"),
		check{"integration", "TestFencesInTheAcquireScript/a proposal that is not above the counter gets one more", "requireFence(t, 702"}},
	{"MultiLock reads its first counter only",
		one(lockLua, "if counters[argv[i]] > top then", "if false then"),
		check{"integration", "TestFencesInTheAcquireScript/several stripes get one value above all", "requireFence(t, 701"}},
	{"renewal lowers a counter",
		one(lockLua, "if counters[argv[i]] < fence then", "if true then"),
		check{"integration", "TestFencesInTheRenewScript/raises what is below the fence, and nothing else", "s.counts("}},

	// Waiting.
	{"another's lock taken for an offer",
		one(queueLua, "and left >= 0 and left <= 200 and string.find(owner, '^' .. string.rep('%d', 16) .. '@')", ""),
		check{"integration", "TestQueuesInTheScripts/nothing of others is touched, whatever it looks like", "False(t, granted(reply)"}},
	{"an earlier offer overwritten",
		one(queueLua, " and (before < owner or offered(owner, before))", ""),
		check{"integration", "TestQueuesInTheScripts/an offer is refused to a later place, which waits, and to who has none", "requireDenied("}},

	// Readers.
	{"a reader that leaves frees the key for all",
		one(queueLua, "if left <= 0 then", "if true then"),
		check{"integration", "TestSharedKeyScript/stays until the last reader leaves", "one reader is left"}},
	{"a reader that joins does not keep the key",
		one(queueLua, "math.max(call('PTTL', key), tonumber(ttl))", "call('PTTL', key)"),
		check{"integration", "TestSharedKeyScript/lasts as long as its longest reader", "the longest reader"}},
	{"a reader that joins shortens the key",
		one(queueLua, "math.max(call('PTTL', key), tonumber(ttl))", "tonumber(ttl)"),
		check{"integration", "TestSharedKeyScript/lasts as long as its longest reader", "the longest reader"}},
	{"a reader overtakes a waiting writer",
		one(queueLua, "(place == '' or writer < place)", "false"),
		check{"integration", "TestSharedKeyScript/wakes the readers behind a writer that gives up", "the writer came first"}},
	{"who makes the readers' key tells nobody",
		one(queueLua, "    pass(key, '&', place or '')\n", ""),
		check{"integration", "TestSharedKeyScript/wakes the waiting readers when it is made", "requireWoken("}},
	{"readers are not told that a call to write gave up",
		one(queueLua, "owner ~= token and mode == '-'", "false"),
		check{"integration", "TestSharedKeyScript/wakes the readers behind a writer that gives up", "requireWoken("}},

	// Handoff.
	{"a lock that was handed over is set again where it is missing",
		one(queueLua, "(left ~= -2 or from)", "(left ~= -2 or from and place)"),
		check{"integration", "TestHandedOverKeyScript/is not prolonged where it is missing", "s.has(0)"}},
	{"a missing key is adopted",
		one(queueLua, "(left ~= -2 or from)", "(left ~= -2 or from and not place)"),
		check{"integration", "TestHandedOverKeyScript/is not adopted where it is missing", "s.has(0)"}},
	{"who prolongs it overwrites offers",
		one(queueLua, "not (from or err)", "not err"),
		check{"integration", "TestHandedOverKeyScript/is not prolonged over an offer", "NotEqual("}},
	{"who did not get it sets it where it is missing",
		one(queueLua, "if owner ~= '' and owner == token then", "if missing or owner == token then"),
		check{"integration", "TestHandedOverKeyScript/is not given back where it is missing", "s.has(0)"}},

	// Markers.
	{"marker replaced without comparing",
		one(markLua, "now ~= ARGV[1]", "false"),
		check{"integration", "TestMarkScriptIsACompareAndSet", "the marker that is there"}},
	{"new marker lowers counters",
		one(markLua, "counter < ARGV[i + 1]", "true"),
		check{"integration", "TestMarkScriptOnlyRaisesCounters", "s.counts("}},
	{"new marker does not raise counters",
		one(markLua, "counter < ARGV[i + 1]", "false"),
		check{"integration", "TestMarkScriptOnlyRaisesCounters", "s.counts("}},

	// Revocation.
	{"revoked without comparing",
		one(revokeLua, "string.sub(redis.sha1hex(token), 1, 8) == ARGV[1]", "true"),
		check{"integration", "TestRevokeScriptReplacesOnlyTheNamedToken", "another ID"}},
	{"revocation leaves the token",
		one(revokeLua, "redis.call('SET', KEYS[1], mark, 'PX', left)", ""),
		check{"integration", "TestRevokeScriptReplacesOnlyTheNamedToken", "renewal is answered"}},
	{"revocation shortens the key",
		one(revokeLua, "math.max(redis.call('PTTL', KEYS[1]), tonumber(ARGV[2]))", "tonumber(ARGV[2])"),
		check{"integration", "TestAllMarksOfARevokedLockLastAsLongAsTheLongest", "40, lasts.Seconds()"}},
	{"marks of a revoked lock end at different times",
		one(revokeLua, "tonumber(ARGV[2])", "0"),
		check{"integration", "TestAllMarksOfARevokedLockLastAsLongAsTheLongest", "40, c.PTTL("}},

	// Requests that arrive late.
	{"a late acquire shortens a reader's lease",
		one(queueLua, "'NX', ends, token)", "ends, token)"),
		check{"integration", "TestALateAcquireShortensNoReader", "the key ends with its reader"}},
	{"a key is given back with the adopter's expiry",
		one(queueLua, "pcall('SET', key, place, 'PX', string.format('%.0f', left))", "pcall('SET', key, place, 'KEEPTTL')"),
		check{"integration", "TestAKeyIsGivenBackOnlyWhileItsTryIsOpen", "with the expiry that it had"}},

	// Losses.
	{"unlock hides that the key is another's",
		one(queueLua, "lacks = revoked and 4 or lacks or 0", ""),
		check{"integration", "TestUnlockScriptReportsAMissingToken/writer", "the loss is hidden"}},
	{"unlock hides that a reader is gone",
		one(queueLua, "if removed == 0 then", "if false then"),
		check{"integration", "TestUnlockScriptReportsAMissingToken/reader", "the loss is hidden"}},
}
