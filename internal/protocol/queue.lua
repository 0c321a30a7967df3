-- How a waiter is woken.
--
--   1. An acquire that is denied puts its place into the key's queue: enqueue.
--   2. A release takes the first place out, sends its process a message, and leaves the place in the key as an offer: wakeNext.
--   3. That process acquires again, and takes the offer: mayTakeOffer, occupy. If it does not, the offer expires after OFFER_MS,
--      and the poll of the other waiters finds the key free.
--
-- Readers need no offer to join others. They get only the message: wakeReaders.
--
--   waiter      a process, its calls that read, or one of its calls for several keys: Waiter in queue.go
--   place       a time in microseconds and a waiter: 1797564678123456@Jk3tN0p8RsY.host-7:4211. Places are compared as text.
--   NO_PLACE    of a call that does not wait. It takes no offer.
--   HELD_PLACE  of a lock that is held on other servers: before all others, and in no queue. Without it, calls that ask again and
--               again would keep the lock off this server.
--   queue       own .. QUEUE .. key, such as lock:redlock:queue:lock:a: a sorted set of waiters, with the time as the score
--   message     the waiter, the waiter that woke it (or nothing) and the key, with spaces between; on the channel of its process
--
-- A server that refuses these commands has no queues; locks still work.

-- enqueue returns nil, or the error of a server that refuses.
function enqueue(key, place)
  if place ~= NO_PLACE and place ~= HELD_PLACE then
    local queue = own .. QUEUE .. key
    local added = redis.pcall('ZADD', queue, string.sub(place, 1, PLACE_DIGITS), waiterOf(place))
    redis.pcall('PEXPIRE', queue, QUEUE_TTL)
    return errorOf(added)
  end
end

-- dequeue returns nil, or the error of a server that refuses.
function dequeue(key, waiter)
  return errorOf(redis.pcall('ZREM', own .. QUEUE .. key, waiter))
end

-- wakeNext offers a key to the first waiter that listens, and drops those before it. If we retake the key, only other waiters with a place
-- before ours count. It returns whether the key is offered, and the error of a server that refuses.
function wakeNext(key, ourPlace, retake)
  for _ = 1, MAX_WAKE_UPS do
    local waiter, place, err = firstWaiter(key)
    if not waiter or retake and ourPlace < place then
      return false, err
    end
    local us, heard = waiterOf(ourPlace), false
    if not (retake and waiter == us) then
      heard, err = notify('', waiter, us, key)
    end
    err = err or dequeue(key, waiter)
    if heard or err then
      err = err or redis.pcall('SET', key, place, 'PX', OFFER_TTL).err
      return not err, err
    end
  end
end

-- wakeReaders wakes all readers up to the first writer that listens, and returns the place of that one, if any. It stays in the queue, and
-- its message asks whether it still waits.
function wakeReaders(key, ourPlace)
  for _ = 1, MAX_WAKE_UPS do
    local waiter, place = firstWaiter(key)
    if not waiter then
      return nil
    end
    local us, writes = waiterOf(ourPlace), string.sub(waiter, -1) ~= READER_MARK
    local heard, err
    if waiter ~= us then
      heard, err = notify(writes and PROBE_MARK or '', waiter, us, key)
    end
    if heard and writes then
      return place
    elseif err or dequeue(key, waiter) then
      return nil
    end
  end
end

-- firstWaiter returns the head of a key's queue and its place, if any; and the error of a server that refuses.
function firstWaiter(key)
  local head = redis.pcall('ZRANGE', own .. QUEUE .. key, '0', '0', 'WITHSCORES')
  return head[1], head[1] and string.format(PLACE_FORMAT, tonumber(head[2])) .. head[1], head.err
end

-- notify returns whether the waiter's process listens, and the error of a server that refuses.
function notify(mark, waiter, us, key)
  local listeners = redis.pcall('PUBLISH', own .. CHANNEL .. string.match(waiter, PROCESS_PATTERN), mark .. waiter .. ' ' .. us .. ' ' .. key)
  local err = errorOf(listeners)
  return not err and listeners > 0, err
end

-- mayTakeOffer returns whether a key's value is an offer to the place's waiter, or to a later place.
function mayTakeOffer(value, place)
  return place ~= NO_PLACE and string.find(value, OFFER_PATTERN) and (place < value or isOfferTo(value, place))
end

-- occupy sets a key that is missing or offered. Another waiter that loses its offer goes back into the queue. It returns nil, or an error.
function occupy(key, value, token, ttl, place)
  local err = redis.pcall('SET', key, token, 'PX', ttl).err
  if not err and value ~= '' and not isOfferTo(value, place) then
    enqueue(key, value)
  end
  return err
end

-- isOfferTo returns whether a value is an offer to the place's waiter. No other value has the same random characters there.
function isOfferTo(value, place)
  return #place > PLACE_DIGITS and waiterOf(value) == waiterOf(place)
end

function waiterOf(place)
  return string.sub(place, PLACE_DIGITS + 1)
end
