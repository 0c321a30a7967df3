-- RELEASE token action: free the keys that hold the token, are offered to our place, or are missing, and wake their next waiters.
-- UNLOCK  token action: the same, and say whether the keys held the token.
--
--   token   empty for a call that only turns down offers, or changes its place
--   action  empty if we have no place, or one of
--             STAY place       leave the queue as it is
--             LEAVE place      remove our waiter from the queue
--             JOIN place       put the place into the queue first, for we still wait
--             RETAKE place     our next acquire follows at once: leave the key to it, unless another process has an earlier place
--             KEEP place       only offer a missing key to the place, or prolong that offer
--             GIVE_BACK token  undo an ADOPT, see handoff.lua
--             PASS_TO 01 token give keys to a follower's token, see follow.lua. A digit for each key says whether: 0 frees it
--
-- Replies
--   RELEASED   no key holds the token any more
--   NO_QUEUES  the same, but the server refuses queues or messages
--   {r, l, m}  UNLOCK, if a key did not hold the token. r: one of the above; l: REVOKED or NOT_OURS; m: the marker, which tells whether
--              the server votes

function release(op, at, first, last, own)
  local token, action, verb, place, passes = ARGV[at + 1], ARGV[at + 2], nil, NO_PLACE, nil
  if action ~= '' then
    verb, place = string.sub(action, 1, 1), string.sub(action, 2)
    if verb == PASS_TO then
      passes = place
      verb, place = nil, NO_PLACE
    end
  end
  local reply, loss = RELEASED, nil
  for i = first, last do
    local key, outcome = KEYS[i], nil
    local value = redis.pcall('GETRANGE', key, '0', VALUE_END) or ''
    local ours = value == token and token ~= '' and token ~= SHARED
    local passed = passes and ours and string.sub(passes, i - first + 1, i - first + 1) == '1'
    local queue = ours and not (verb or passed) and redis.pcall('ZRANGE', own .. QUEUE .. key, '0', '0')
    if passed then
      outcome = passKey(key, string.sub(passes, last - first + 2))
    elseif queue and not (queue[1] or queue.err) then -- the uncontended case
      local deleted = redis.pcall('DEL', key)
      outcome = deleted ~= 1 and errorOf(deleted) or RELEASED
    else
      local lost
      outcome, lost = releaseKey(key, value, ours, token, verb, place)
      if lost and loss ~= REVOKED then
        loss = lost
      end
    end
    if outcome == NO_QUEUES then
      reply = NO_QUEUES
    elseif outcome ~= RELEASED then -- an error
      reply, loss = outcome, nil
      break
    end
  end
  if loss and op == UNLOCK then
    reply = {reply, loss, redis.pcall('HMGET', KEYS[#KEYS], MARKER_FIELD)[1] or ''}
  end
  return reply
end

-- releaseKey is given the key's value, or the failure to read it, and whether that is the token. It returns RELEASED, NO_QUEUES or an
-- error; and REVOKED or NOT_OURS if the key did not hold the token.
function releaseKey(key, value, ours, token, verb, place)
  if value.err then
    return isWrongType(value.err) and RELEASED or value.err, NOT_OURS
  end
  local offered, refused, later
  if verb == KEEP then
    if isOfferTo(value, place) then
      redis.pcall('PEXPIRE', key, OFFER_TTL)
    else
      redis.pcall('SET', key, place, 'NX', 'PX', OFFER_TTL)
    end
    return RELEASED
  elseif verb == JOIN then
    enqueue(key, place)
  elseif verb == LEAVE then
    refused = dequeue(key, waiterOf(place))
  end

  local loss
  if value == SHARED then
    local err
    ours, loss, err = removeReader(key, token)
    if err then
      return err
    end
    if verb == LEAVE and not ours then
      wakeReaders(key, place) -- they may have waited behind us
    end
  elseif value ~= token then
    loss = lossOf(token, value)
    closeTry(key, token)
  end

  local missing = value == '' and redis.call('PTTL', key) == TTL_MISSING
  if verb == GIVE_BACK then
    local reply = not ours and RELEASED or giveBack(key, place)
    if reply then
      return reply, loss
    end
    place = NO_PLACE -- it cannot go back, so this is an ordinary release
  elseif not (ours or missing or isOfferTo(value, place)) then
    return RELEASED, loss
  end
  if not refused then -- or else the place that has declined the key would be offered it again
    offered, refused, later = wakeNext(key, place, verb == RETAKE)
  end
  if later then -- our acquire may come with the next batch: an offer to ourselves keeps that waiter from passing it
    offered = not redis.pcall('SET', key, place, 'PX', OFFER_TTL).err
  end
  if not (offered or missing) then
    local deleted = redis.pcall('DEL', key)
    if type(deleted) == 'table' then
      return deleted.err
    end
  end
  return refused and NO_QUEUES or RELEASED, loss
end
