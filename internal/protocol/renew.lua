-- RENEW    token ttl fence: give all keys the TTL anew, or none, and raise their counters to the fence.
-- LENGTHEN token ttl fence: the same, but keys that have more keep it: applied late, it must not cut a long lease or a minimum hold short.
-- HOLD     token ttl fence: the same as RENEW, but the key of readers may get shorter, too.
-- SHORTEN  token ttl fence serial: HOLD for the first copy of this request, and LENGTHEN for any other: the lease may be longer again by then.
--
-- Replies, besides the refusals of state.lua
--   GRANTED       still ours: every key held the token
--   REFILLED      some keys were missing or offered, and are set again. This is no vote, for the server forgot the lock for a while
--   NO_VOTE_OURS  one of these two, but the server lacks the expected marker
--   NOT_OURS      a key belongs to another, or holds foreign data
--   NO_VOTE       the same, but the server lacks the expected marker
--   REVOKED       an operator has revoked the lock, see revoke.lua. That is so whatever the server has forgotten
--
-- A renewal has a last second, too: a late one could keep alive, for a TTL, a key that an earlier one gave back in time to a lock that has
-- ended since.

-- renew returns the reply, and the fence if the keys are ours. It also serves PROLONG, see handoff.lua.
function renew(op, at, first, last, micros, votes, refusal)
  local token, ttl, fence, refilled = ARGV[at + 1], ARGV[at + 2], ARGV[at + 3], false
  if op == SHORTEN and not refusal then
    op, refusal = noteCut(token, ARGV[at + 4], micros)
  end
  if not refusal then
    if op == PROLONG then
      refusal = prolong(first, last, token, ttl, votes)
    elseif string.byte(token) == READER_BYTE then
      refusal, refilled = extendShared(first, token, ttl, votes, micros, op == LENGTHEN)
      if op == HOLD and not refusal then
        endWithLastReader(KEYS[first], micros)
      end
    else
      if op == LENGTHEN then -- the keys of a token expire together
        ttl = longer(ttl, redis.call('PTTL', KEYS[first]))
      end
      refusal, refilled = extend(first, last, token, ttl, votes)
    end
  end
  if op == HOLD and not refusal then
    for i = first, last do
      announceExpiry(KEYS[i], redis.call('PTTL', KEYS[i]))
    end
  end
  local vote = refilled and REFILLED or GRANTED
  return refusal or (votes and vote or NO_VOTE_OURS), not refusal and fence
end

-- noteCut remembers a SHORTEN until the call's last second is over. It returns the operation to apply, and an error if it cannot.
function noteCut(token, serial, micros)
  local note, lastSecond = own .. CUT .. serial .. ':' .. token, ARGV[3 + ARGV[1]]
  local lasts = decimal((lastSecond + 1 - math.floor(micros / 1000000)) * 1000)
  if redis.pcall('PEXPIRE', note, lasts) == 1 then -- a write, see extend
    return LENGTHEN
  end
  return HOLD, redis.pcall('SET', note, '1', 'PX', lasts).err
end

-- extend returns the reply that refuses the request; or nil, and whether it has set a key again.
function extend(first, last, token, ttl, votes)
  local replaced, obstacle, value = survey(first, last, token, HELD_PLACE)
  if obstacle then
    return refuseRenewal(value, token, votes)
  end
  -- PEXPIRE comes first, even for a missing key: a script that has written may go on writing on a full server.
  for i = first, last do
    local offered = replaced and replaced[i] and replaced[i] ~= ''
    local done = offered or redis.pcall('PEXPIRE', KEYS[i], ttl)
    if type(done) == 'table' then
      return done.err
    end
  end
  if not replaced then
    return nil, false
  end
  for i = first, last do
    local err = replaced[i] and occupy(KEYS[i], replaced[i], token, ttl, HELD_PLACE)
    if err then
      return err
    end
  end
  return nil, true
end

-- endWithLastReader cuts the key of readers to the latest of their ends. Those are rounded down, hence the millisecond.
function endWithLastReader(key, micros)
  local ends = redis.pcall('ZRANGE', own .. READERS .. key, '-1', '-1', 'WITHSCORES')[2]
  local left = ends and ends - math.floor(micros / 1000) + 1
  if left and left < redis.call('PTTL', key) then
    redis.pcall('PEXPIRE', key, decimal(left))
  end
end

-- refuseRenewal returns the reply for a key that holds a value instead of the token.
function refuseRenewal(value, token, votes)
  if value.err and not isWrongType(value.err) then
    return value.err
  end
  local loss = value.err and NOT_OURS or lossOf(token, value)
  return (votes or loss == REVOKED) and loss or NO_VOTE
end
