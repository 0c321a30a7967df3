-- The server's state: its time, its marker and its fence counters. A call reads it once before its requests, and writes it once after them.
--
-- ARGV[1]  how many stripes follow: one for each key of an acquire or a renewal. A stripe is the field of a fence counter in the hash
--          ... the stripes, and unless there are none:
--          the marker of a server that votes; empty where every server votes that has none
--          the last second of this server's clock at which an acquire or a renewal may be applied
--
-- Every acquire and renewal of the call may be refused with
--   LATE     the last second has passed
--   NO_TIME  and why TIME has failed: some services forbid it in scripts. Best effort does without
--   text     the marker, where none was expected, unless it is tentative: see guard.go
--
-- Fences and counters are decimals of FENCE_DIGITS, and are compared as text.

-- readState returns the time, whether the server votes, the refusals of renewals and acquires if
-- there are any, and the counters by stripe. Last comes whether the client has a restart guard,
-- unless the marker says so already.
function readState(lastStripe, expected, lastSecond)
  local time = redis.pcall('TIME')
  local micros = (time[1] or 0) * 1000000 + (time[2] or 0)
  local writeError
  if micros == 0 and expected == '' then
    micros, writeError = timeByExpiry((lastSecond + 1) * 1000)
  end
  local fields = redis.pcall('HMGET', KEYS[#KEYS], MARKER_FIELD, unpack(ARGV, 2, lastStripe))
  local marker, refusal = fields[1], fields.err
  local counters = {[ARGV[2]] = fields[2] or ''} -- cheaper than growing an empty table
  for i = 3, lastStripe do
    counters[ARGV[i]] = fields[i] or ''
  end
  if micros == 0 then
    refusal = writeError or NO_TIME .. (time.err or 'it is 0')
  elseif micros >= (lastSecond + 1) * 1000000 then
    refusal = LATE
  elseif expected == '' and marker and string.sub(marker, 1, #CLEARED) ~= CLEARED then
    if string.find(marker, NEW_PATTERN) and redis.call('HMGET', KEYS[#KEYS], GUARD_FIELD)[1] == GUARD_TENTATIVE then
      redis.call('DEL', KEYS[#KEYS]) -- the server is as empty as the command has found it
    else
      refusal = marker
    end
  end
  local guard = marker ~= expected and (expected == '' and GUARD_OFF or GUARD_ON)
  return micros, expected == '' or marker == expected, refusal, refusal or writeError, counters, guard
end

-- timeByExpiry reads the clock without TIME: it sets a key that expires at the call's deadline, in
-- milliseconds since 1970, and reads what it has left. A late call reads its deadline. The result
-- has whole milliseconds. Only best effort uses it, because that compares no clocks.
--
-- It returns microseconds, or 0; and the error of a server that refuses the key. A full server
-- gives both, so that it renews locks and grants none, as it would with TIME.
function timeByExpiry(deadline)
  local key = own .. CLOCK
  if deadline <= 0 then -- late by any clock, like the call of Check, which must write nothing
    local err = errorOf(redis.pcall('SET', key, '', 'XX', 'PXAT', '1'))
    return err and 0 or 1, err
  end
  local err = redis.pcall('SET', key, '', 'PXAT', decimal(deadline)).err
  if err then
    redis.pcall('DEL', key) -- a script that has written may go on writing on a full server
    if redis.pcall('SET', key, '', 'PXAT', decimal(deadline)).err then
      return 0, err
    end
  end
  local left = redis.pcall('PTTL', key)
  redis.pcall('DEL', key)
  if errorOf(left) then
    return 0, left.err
  end
  return (deadline - math.max(left, 0)) * 1000, err
end

-- nextFence returns a fence above all counters of a request: the proposed one, if that is. There is none if a counter is damaged, or used up.
function nextFence(counters, firstStripe, lastStripe, fence)
  local highest = counters[ARGV[firstStripe]]
  for i = firstStripe + 1, lastStripe do
    if counters[ARGV[i]] > highest then
      highest = counters[ARGV[i]]
    end
  end
  if highest >= fence then
    local number = #highest == FENCE_DIGITS and tonumber(highest)
    fence = number and number < MAX_FENCE and string.format(FENCE_FORMAT, number + 1)
  elseif fence == NO_FENCE then
    fence = string.format(FENCE_FORMAT, 1)
  end
  return fence
end

-- raiseCounters raises the counters of a request to its fence, and appends them to raised, which may be nil. Every key of the request must
-- be ours: otherwise two owners could get one fence.
function raiseCounters(counters, raised, firstStripe, lastStripe, fence)
  for i = firstStripe, lastStripe do
    local stripe = ARGV[i]
    if counters[stripe] < fence then
      counters[stripe] = fence
      if raised then
        local n = #raised
        raised[n + 1] = stripe
        raised[n + 2] = fence
      else
        raised = {stripe, fence}
      end
    end
  end
  return raised
end

-- storeCounters writes what was raised, and guard if there is one. If that fails, every grant and renewal is answered with the error, so
-- that it is undone. replies is nil if the call has count requests, and all are GRANTED.
function storeCounters(raised, guard, micros, replies, count)
  if guard then
    local n = #raised
    raised[n + 1] = GUARD_FIELD
    raised[n + 2] = guard
  end
  local done = redis.pcall('HSET', KEYS[#KEYS], unpack(raised))
  if type(done) == 'table' then
    replies = replies or usualReplies(micros, count)
    for i = 2, #replies do
      if type(replies[i]) == 'number' and replies[i] >= GRANTED then
        replies[i] = done.err
      end
    end
  end
  return replies
end
