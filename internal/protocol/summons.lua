-- How a server tells a slow waiter from one that is gone.
--
-- A message to a waiter is a summons. The waiter keeps its place meanwhile, and answers by taking the key, joining the queue again or
-- leaving it. It is gone if it does not listen, or has not answered within its patience, which is part of its name.
--
-- The queue's name followed by the waiter's is the key of a note. Every answer deletes it.
--
--   SUMMONED     a summons is unanswered. Its age is what the note's TTL lacks of QUEUE_TTL
--   PROBED       the same for a probe of a roll call
--   SUBSCRIBING  the waiter cannot listen yet, and will ask when it can
--
-- A machine that vanishes seems to listen on, and may have many places. To summon them in turn
-- would block the key for the patience of each. So an overdue summons starts a roll call: the other
-- waiters get a probe, and their patience runs out together. Each is still judged by its own note.
-- One note for a process would not do, because a live process leaves some offers unanswered.
--
-- A stored queue may have names without a patience, on which the arithmetic would raise an error. Such a waiter leaves the queue when it is woken.

local rollCalled -- the key of this call's last roll call: many woken readers may be overdue at once

-- summon sends a waiter a message. It returns whether that one still waits, whether it will answer, and the error of a server that refuses.
function summon(key, waiter, us, mark)
  local listeners = publish(key, waiter, us, mark)
  if type(listeners) == 'table' then
    return false, false, listeners.err
  elseif not patienceOf(waiter) then
    return listeners > 0, false
  end
  local noted = listeners > 0 and redis.pcall('SET', noteOf(key, waiter), SUMMONED, 'NX', 'PX', QUEUE_TTL)
  if noted then
    return true, not noted.err
  elseif listeners > 0 and isExpected(key, waiter) then
    return true, true
  end
  local note = redis.pcall('GETRANGE', noteOf(key, waiter), '0', VALUE_END)
  if note == SUMMONED and listeners > 0 and rollCalled ~= key then
    rollCall(key, processOf(waiter), us)
  end
  return note == SUBSCRIBING, note == SUBSCRIBING
end

-- rollCall probes the waiters that have no note. Those of the silent process have had their
-- patience, and get only the time of an offer. A probe that is overdue starts no further roll call.
-- Readers are woken instead, because wakeReaders takes their note to mean that they will ask.
function rollCall(key, silent, us)
  rollCalled = key
  for rank, waiter in ipairs(redis.call('ZRANGE', own .. QUEUE .. key, '0', '-1')) do
    local patience, suspect = patienceOf(waiter), processOf(waiter) == silent
    if patience and waiter ~= us and (suspect or rank <= MAX_WAKE_UPS) then
      local ttl = suspect and decimal(QUEUE_TTL - patience + OFFER_MS) or QUEUE_TTL
      if redis.pcall('SET', noteOf(key, waiter), PROBED, 'NX', 'PX', ttl) then
        publish(key, waiter, us, isReading(waiter) and '' or PROBE_MARK)
      end
    end
  end
end

-- publish returns how many listen, or the failure.
function publish(key, waiter, us, mark)
  local message = mark .. waiter .. ' ' .. us .. ' ' .. key
  return redis.pcall('PUBLISH', own .. CHANNEL .. processOf(waiter), message)
end

-- isExpected returns whether a waiter has a summons that it may still answer.
function isExpected(key, waiter)
  local patience = patienceOf(waiter)
  local left = patience and redis.pcall('PTTL', noteOf(key, waiter))
  return type(left) == 'number' and QUEUE_TTL - left <= patience
end

function noteAnswer(key, waiter)
  if patienceOf(waiter) then
    redis.pcall('DEL', noteOf(key, waiter))
  end
end

function noteSubscribing(key, waiter)
  redis.pcall('SET', noteOf(key, waiter), SUBSCRIBING, 'PX', decimal(SUBSCRIBE_FACTOR * patienceOf(waiter)))
end

-- patienceOf returns milliseconds, or nil.
function patienceOf(waiter)
  return tonumber(string.match(waiter, PATIENCE_PATTERN) or '')
end

function processOf(waiter)
  return string.match(waiter, PROCESS_PATTERN)
end

function noteOf(key, waiter)
  return own .. QUEUE .. key .. waiter
end
