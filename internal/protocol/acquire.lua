-- ACQUIRE token ttl fence place: give all keys to the token, or none.
--
--   token  one that begins with READER_MARK shares its single key, see readers.lua
--   ttl    in milliseconds
--   fence  the proposal, or NO_FENCE
--   place  since when the call waits, see queue.lua. With a letter in front, its Standing in queue.go, earlier waiters go first
--
-- Replies, besides the refusals of state.lua
--   GRANTED     with the proposed fence
--   f           granted with fence f: one more than the highest counter
--   {i, ms, v}  denied: key i holds v for another ms milliseconds (-1: without expiry). A waiter's place is now in that key's queue, or
--               a fourth element says why the server refuses queues. ms is GAVE_WAY if this
--               request has found the key free, and has offered it to the earlier place v
--   NO_VOTE     the server lacks the expected marker
--   DAMAGED     a counter is damaged, or used up
--
-- The same token twice is granted twice, so a request whose reply was cut off can be sent again; but with another fence, for the first
-- copy may have failed before it wrote its counter.

-- acquire returns the reply, and the fence if it is granted. It also serves ADOPT and HANDOFF (handoff.lua), and FOLLOW (follow.lua).
function acquire(op, at, first, last, micros, votes, refusal, fence)
  local token, ttl, proposal, place = ARGV[at + 1], ARGV[at + 2], ARGV[at + 3], ARGV[at + 4]
  local standing = string.byte(place)
  if standing and standing > LAST_DIGIT then
    place = string.sub(place, 2)
  else
    standing = nil
  end
  if refusal or not votes then
    refusal = refusal or NO_VOTE
  elseif not fence then
    refusal = DAMAGED
  elseif op == FOLLOW then
    refusal = follow(first, last, token, ttl, ARGV[at + 4])
  elseif op ~= ACQUIRE then
    refusal = takeOver(op, first, last, token, ttl, ARGV[at + 4])
  elseif string.byte(token) == READER_BYTE then
    refusal = claimShared(first, token, ttl, place, standing, micros)
  else
    local hasQueue = standing and redis.pcall('PTTL', string.sub(KEYS[#KEYS], 1, -#STATE - 1) .. QUEUE .. KEYS[first]) ~= TTL_MISSING
    local set = first == last and not hasQueue and redis.pcall('SET', KEYS[first], token, 'NX', 'PX', ttl) -- the uncontended case
    if set then
      refusal = set.err
    else
      refusal = claim(first, last, token, ttl, place, standing)
    end
  end
  return refusal or (fence == proposal and GRANTED or tonumber(fence)), not refusal and fence
end

-- claim takes keys that are missing, ours already, or offered. It returns nil, or the reply that refuses the request.
function claim(first, last, token, ttl, place, standing)
  local replaced, obstacle, value, left = survey(first, last, token, place)
  if standing and replaced then
    obstacle, value, left = giveWay(first, last, replaced, place)
  end
  if obstacle then
    local holder = value == SHARED and lastReader(KEYS[obstacle]) or value
    return value.err or {obstacle - first + 1, left, holder, waitFor(obstacle, first, last, place, standing)}
  end
  for i = first, last do
    local err
    if replaced and replaced[i] then
      err = occupy(KEYS[i], replaced[i], token, ttl, place)
    else
      err = topUp(KEYS[i], ttl)
    end
    if err then
      return err
    end
  end
end

-- waitFor puts a place into the queue of the key in its way. A fair one joins those of its other keys too; any other leaves them. It
-- returns nil, or the error of a server that refuses.
function waitFor(obstacle, first, last, place, standing)
  for i = first, last do
    if i ~= obstacle and standing == QUEUED then
      dequeue(KEYS[i], waiterOf(place))
    elseif i ~= obstacle and standing then
      enqueue(KEYS[i], place, standing)
    end
  end
  return enqueue(KEYS[obstacle], place, standing)
end
