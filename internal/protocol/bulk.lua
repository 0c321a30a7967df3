-- A bulk call is a shorter way to write many plain acquires, or many plain unlocks, each for one key. It follows the usual header:
--
--   BULK_ACQUIRE ttl places token fence token fence...   ACQUIRE, for writers without a standing. In places, a space follows each place
--   BULK_UNLOCK token token...                           UNLOCK, without an action
--
-- The functions here serve its requests in their order for as long as nothing is in the way, which saves a third of their cost. From the first
-- request that needs more, the rest is written out in full and left to the loop of lock.lua. So a bulk call has the same replies and
-- effects as its long form, with two exceptions. Both are unlocks that are RELEASED:
--
--   - one that the call has twice, whose second copy would have missed its token;
--   - one that needs no GETRANGE or ZRANGE here, on a server that refuses those.

-- acquireBulk grants the requests up to the first whose key exists, or whose proposal is not its fence. It returns their number, and
-- what raiseCounters would.
function acquireBulk(at, votes, refusal, counters)
  local call, ttl, served, raised = redis.pcall, ARGV[at + 1], 0, {}
  for i = 1, votes and not refusal and #KEYS - 1 or 0 do
    local stripe, token, fence = ARGV[i + 1], ARGV[at + 2 * i + 1], ARGV[at + 2 * i + 2]
    local set = counters[stripe] < fence and fence ~= NO_FENCE and call('SET', KEYS[i], token, 'NX', 'PX', ttl)
    if not set or set.err then
      break
    end
    counters[stripe], raised[2 * i - 1], raised[2 * i], served = fence, stripe, fence, i
  end
  return served, served > 0 and raised or nil
end

-- unlockBulk deletes the keys up to the first that lacks its token or has a queue, and returns their number.
function unlockBulk(at)
  local call, queue, served = redis.pcall, string.sub(KEYS[#KEYS], 1, -#STATE - 1) .. QUEUE, 0
  local values, noQueues = {}, false
  if mayCall('MGET', KEYS[1]) and mayCall('EXISTS', queue .. KEYS[1]) then
    local queues = {}
    for i = 1, #KEYS - 1 do
      queues[i] = queue .. KEYS[i]
    end
    -- Unlike GETRANGE, MGET reads a foreign value of any size. But an unlock goes only to nodes that may have granted the key.
    values, noQueues = call('MGET', unpack(KEYS, 1, #queues)), call('EXISTS', unpack(queues)) == 0
  end
  for i = 1, #KEYS - 1 do
    local value = values[i] or call('GETRANGE', KEYS[i], '0', VALUE_END)
    if value ~= ARGV[at + i] or not noQueues and call('PTTL', queue .. KEYS[i]) ~= TTL_MISSING then
      break
    end
    served = i
  end
  return served > 0 and type(call('DEL', unpack(KEYS, 1, served))) == 'number' and served or 0
end

-- mayCall returns whether our user may call a command that the minimal ACL rule lacks. To try it would fill the ACL log, so a server that
-- cannot tell, such as Redis 6, is not asked.
function mayCall(command, key)
  local known, allowed = pcall(redis.acl_check_cmd, command, key)
  return known and allowed
end

-- spellOut appends the long form of the requests that were not served to ARGV.
function spellOut(at, served)
  local ARGV, last = ARGV, #ARGV
  if ARGV[at] == BULK_UNLOCK then
    for i = served + 1, #KEYS - 1 do
      ARGV[last + 1], ARGV[last + 2], ARGV[last + 3] = UNLOCK, ARGV[at + i], ''
      last = last + 3
    end
    return
  end
  local places, from = ARGV[at + 2], 1
  for i = 1, #KEYS - 1 do
    local space = string.find(places, ' ', from, true)
    if i > served then
      ARGV[last + 1], ARGV[last + 2], ARGV[last + 3] = ACQUIRE, ARGV[at + 2 * i + 1], ARGV[at + 1]
      ARGV[last + 4], ARGV[last + 5] = ARGV[at + 2 * i + 2], string.sub(places, from, space - 1)
      last = last + 5
    end
    from = space + 1
  end
end

-- usualReplies returns the list of replies for so many requests that are GRANTED or, if the call has read no time, RELEASED.
function usualReplies(micros, count)
  local replies = {micros or 0}
  for i = 2, count + 1 do
    replies[i] = micros and GRANTED or RELEASED
  end
  return replies
end
