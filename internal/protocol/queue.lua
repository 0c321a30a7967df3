-- How a waiter is woken.
--
--   1. An acquire that is denied puts its place into the key's queue: enqueue.
--   2. A release summons the first waiter (summons.lua), and leaves its place in the key as an offer: wakeNext.
--   3. That process acquires again, takes the offer and leaves the queue: mayTakeOffer, occupy.
--
-- An offer expires after OFFER_MS, and so does the key of a dead holder in its time. The waiter that finds the key free then does step 2,
-- unless it is the first itself: giveWay.
--
-- Readers need no offer to join others. They get only the message: wakeReaders.
--
--   waiter      a process, its calls that read, or one of its calls: Waiter in queue.go
--   place       a time in microseconds and a waiter: 1797564678123456@Jk3tN0p8RsY.host-7:4211. Places are compared as text.
--   NO_PLACE    of a call that does not wait. It takes no offer.
--   HELD_PLACE  of a lock that is held on other servers: before all others, and in no queue. Without it, calls that ask again and
--               again would keep the lock off this server.
--   queue       own .. QUEUE .. key, such as lock:redlock:queue:lock:a: a sorted set of waiters, with the time as the score
--   message     the waiter, the waiter that woke it (or nothing) and the key, with spaces between; on the channel of its process
--
-- A server that refuses these commands has no queues; locks still work.

-- enqueue returns nil, or the error of a server that refuses.
function enqueue(key, place, standing)
  if place == NO_PLACE or place == HELD_PLACE then
    return nil
  elseif standing == FAIR_SUBSCRIBING then
    noteSubscribing(key, waiterOf(place))
  else
    noteAnswer(key, waiterOf(place))
  end
  return insertPlace(key, place)
end

function insertPlace(key, place)
  local queue = own .. QUEUE .. key
  local added = redis.pcall('ZADD', queue, string.sub(place, 1, PLACE_DIGITS), waiterOf(place))
  redis.pcall('PEXPIRE', queue, QUEUE_TTL)
  return errorOf(added)
end

-- dequeue returns nil, or the error of a server that refuses.
function dequeue(key, waiter)
  noteAnswer(key, waiter)
  return errorOf(redis.pcall('ZREM', own .. QUEUE .. key, waiter))
end

-- wakeNext offers a key to the first waiter that still waits, and drops those before it. If we retake the key, only other waiters with a
-- place before ours count. It returns the offer, if any; the error of a server that refuses; and the waiter that we go before, if any.
function wakeNext(key, ourPlace, retake)
  for _ = 1, MAX_WAKE_UPS do
    local waiter, place, err = waiterAt(key, '0')
    if not waiter or retake and ourPlace < place then
      return false, err, waiter
    end
    local us, waits, answers = waiterOf(ourPlace), false, false
    if not (retake and waiter == us) then
      waits, answers, err = summon(key, waiter, us, '')
    end
    if not (answers or err) then
      err = dequeue(key, waiter)
    end
    if waits or err then
      err = err or redis.pcall('SET', key, place, 'PX', OFFER_TTL).err
      return not err and place, err
    end
  end
end

-- giveWay takes a place out of the queues of the keys that it could have. If one has an earlier waiter, it offers the key to that one, and
-- returns this obstacle as survey does, with GAVE_WAY for its PTTL.
function giveWay(first, last, replaced, place)
  for i = first, last do
    if replaced[i] and (replaced[i] ~= '' or waiterAt(KEYS[i], '0')) then
      dequeue(KEYS[i], waiterOf(place))
      local offer = wakeNext(KEYS[i], place, true)
      if offer then
        return i, offer, GAVE_WAY
      end
    end
  end
end

-- wakeReaders wakes all readers up to the first writer that still waits, and returns the place of that one, if any. It stays in the queue,
-- and its message is a probe.
function wakeReaders(key, ourPlace)
  local expected, rank = 0, '0'
  for _ = 1, MAX_WAKE_UPS do
    local waiter, place = waiterAt(key, rank)
    if not waiter then
      return nil
    end
    local us, writes = waiterOf(ourPlace), not isReading(waiter)
    local waits, answers, err
    if waiter ~= us then
      answers = not writes and isExpected(key, waiter)
      if not answers then
        waits, answers, err = summon(key, waiter, us, writes and PROBE_MARK or '')
      end
    end
    if waits and writes then
      return place
    elseif answers and expected < MAX_EXPECTED then
      expected = expected + 1
      rank = decimal(expected)
    elseif err or dequeue(key, waiter) then
      return nil
    end
  end
end

-- announceExpiry is for a key that was cut to so many milliseconds, and may end without a release.
-- If the polls could miss that, it wakes the first waiter, whose denial then shows the new expiry.
function announceExpiry(key, left)
  local waiter = left < POLL_MS and waiterAt(key, '0')
  if waiter then
    publish(key, waiter, '', '')
  end
end

-- waiterAt returns a waiter of a key's queue and its place, if any; and the error of a server that refuses.
function waiterAt(key, rank)
  local found = redis.pcall('ZRANGE', own .. QUEUE .. key, rank, rank, 'WITHSCORES')
  return found[1], found[1] and string.format(PLACE_FORMAT, tonumber(found[2])) .. found[1], found.err
end

-- mayTakeOffer returns whether a key's value is an offer to the place's waiter, or to a later place.
function mayTakeOffer(value, place)
  return place ~= NO_PLACE and string.find(value, OFFER_PATTERN) and (place < value or isOfferTo(value, place))
end

-- occupy sets a key that is missing or offered. Another waiter that loses its offer keeps its place. It returns nil, or an error.
function occupy(key, value, token, ttl, place)
  local err = redis.pcall('SET', key, token, 'PX', ttl).err
  if not err and value ~= '' and not isOfferTo(value, place) then
    insertPlace(key, value)
  end
  return err
end

-- isOfferTo returns whether a value is an offer to the place's waiter. No other value has the same random characters there.
function isOfferTo(value, place)
  return #place > PLACE_DIGITS and waiterOf(value) == waiterOf(place)
end

-- isReading returns whether a waiter or a place is that of readers.
function isReading(name)
  return string.byte(name, -1) == READER_BYTE
end

function waiterOf(place)
  return string.sub(place, PLACE_DIGITS + 1)
end
