-- Read locks: ACQUIRE, RENEW and RELEASE of a token that begins with READER_MARK. Readers hold their key together, as the token SHARED.
--
-- own .. READERS .. key is a sorted set of their tokens, with the millisecond in which each ends as the score. It counts only while the key
-- holds SHARED. The key ends with the last of them.

-- claimShared is claim for a reader. It may join others, or take their offer, unless a process waits to write and has an earlier place.
function claimShared(at, token, ttl, place, standing, micros)
  local key, lasts, claimant = KEYS[at], ttl, place
  local value = redis.pcall('GETRANGE', key, '0', VALUE_END) or ''
  local joins = value == SHARED
  if joins or value ~= '' and not value.err and isReading(value) and mayTakeOffer(value, HELD_PLACE) and not isOfferTo(value, place) then
    local writer = wakeReaders(key, place)
    if writer and place ~= HELD_PLACE and (place == NO_PLACE or writer < place) then
      return {1, redis.call('PTTL', key), writer, enqueue(key, place, standing)}
    elseif writer and standing then
      dequeue(key, waiterOf(place)) -- it may stand behind that writer with an outdated place
    end
    claimant, standing = HELD_PLACE, nil
  end
  if joins then
    lasts = longer(ttl, redis.call('PTTL', key))
  end
  return claim(at, at, SHARED, lasts, claimant, standing) or addReader(micros, key, joins, lasts, token, ttl, place)
end

-- extendShared is extend for a reader. With onlyLater, its end never becomes earlier.
function extendShared(at, token, ttl, votes, micros, onlyLater)
  local key, lasts = KEYS[at], ttl
  local joins = redis.pcall('GETRANGE', key, '0', VALUE_END) == SHARED
  if joins then
    wakeReaders(key, NO_PLACE)
    lasts = longer(ttl, redis.call('PTTL', key))
  end
  local refusal = extend(at, at, SHARED, lasts, votes)
  if refusal then
    return refusal
  end
  return addReader(micros, key, joins, lasts, token, ttl, onlyLater and NO_PLACE)
end

-- addReader lists a token as a reader of a key that now holds SHARED, and lasts so long. A renewal gives no place. It returns an error; or
-- nil, and whether the token is new.
function addReader(micros, key, joins, lasts, token, ttl, place)
  local readers, now = own .. READERS .. key, math.floor(micros / 1000)
  if not joins then
    redis.pcall('DEL', readers)
    wakeReaders(key, place or NO_PLACE)
  end
  local earliest = redis.pcall('ZRANGE', readers, '0', '0', 'WITHSCORES')
  if earliest[2] and tonumber(earliest[2]) < now then
    redis.pcall('ZREM', readers, earliest[1]) -- it died
  end

  local ends, added = decimal(now + ttl), nil
  if earliest.err then
    added = earliest
  elseif place then
    -- As in topUp, only a later end counts. INCR reads the score: ZSCORE would need another ACL permission, and GT needs Redis 6.2.
    added = redis.pcall('ZADD', readers, 'NX', ends, token)
    if added == 0 and tonumber(redis.call('ZADD', readers, 'INCR', '0', token)) < now + ttl then
      added = redis.pcall('ZADD', readers, ends, token)
    end
  else
    added = redis.pcall('ZADD', readers, ends, token)
  end
  if type(added) == 'table' then
    if not joins then
      redis.call('DEL', key)
    end
    return added.err
  end
  redis.pcall('PEXPIRE', readers, decimal(lasts + READERS_MARGIN_MS))
  return nil, added > 0
end

-- removeReader returns whether nobody else reads, so that the key is ours to free; NOT_OURS if the token was no reader; and the error of
-- a server that refuses to remove a reader.
function removeReader(key, token)
  local readers = own .. READERS .. key
  local before = redis.pcall('ZRANGE', readers, '-1', '-1', 'WITHSCORES')
  local removed = before.err or before[2] and redis.pcall('ZREM', readers, token) or 0
  if removed == 0 then
    return false, NOT_OURS
  elseif removed ~= 1 then -- a writer has nothing to remove, and must work without these commands
    return false, nil, string.byte(token) == READER_BYTE and (before.err or removed.err)
  end
  local after = redis.pcall('ZRANGE', readers, '-1', '-1', 'WITHSCORES')
  local left = after[2] and redis.call('PTTL', key) + after[2] - before[2] or 0
  if left > 0 and after[2] ~= before[2] then
    redis.pcall('PEXPIRE', key, decimal(left))
    announceExpiry(key, left)
  end
  return left <= 0
end

-- lastReader returns the reader that ends last. A denial names it.
function lastReader(key)
  return redis.pcall('ZRANGE', own .. READERS .. key, '-1', '-1')[1]
end
