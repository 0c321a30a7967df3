-- How a server tells a slow waiter from one that is gone.
--
-- A message to a waiter is a summons. The waiter keeps its place meanwhile, and answers by taking the key, joining the queue again or
-- leaving it. It is gone if it does not listen, or has not answered within its patience, which is part of its name.
--
-- The queue's name followed by the waiter's is the key of a note. Every answer deletes it.
--
--   SUMMONED     a summons is unanswered. Its age is what the note's TTL lacks of QUEUE_TTL
--   SUBSCRIBING  the waiter cannot listen yet, and will ask when it can
--
-- The waiters of older clients have no patience, and do not answer. They leave the queue when they are woken.

-- summon sends a waiter a message. It returns whether that one still waits, whether it will answer, and the error of a server that refuses.
function summon(key, waiter, us, mark)
  local listeners = redis.pcall('PUBLISH', own .. CHANNEL .. string.match(waiter, PROCESS_PATTERN), mark .. waiter .. ' ' .. us .. ' ' .. key)
  if type(listeners) == 'table' then
    return false, false, listeners.err
  elseif not patienceOf(waiter) then
    return listeners > 0, false
  end
  local noted = listeners > 0 and redis.pcall('SET', noteOf(key, waiter), SUMMONED, 'NX', 'PX', QUEUE_TTL)
  if noted then
    return true, not noted.err
  end
  local waits = listeners > 0 and isExpected(key, waiter) or redis.pcall('GETRANGE', noteOf(key, waiter), '0', VALUE_END) == SUBSCRIBING
  return waits, waits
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

function noteOf(key, waiter)
  return own .. QUEUE .. key .. waiter
end
