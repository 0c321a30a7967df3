-- PEEK: say how long the keys last.
--
-- Replies, in a list with one for each key
--   ms           what PTTL says of it
--   {ms, place}  the same, for a key that is offered to a waiter

function peek(first, last)
  local replies = {}
  for i = first, last do
    local ms = redis.call('PTTL', KEYS[i])
    local value = ms >= 0 and ms <= OFFER_MS and redis.pcall('GETRANGE', KEYS[i], '0', VALUE_END) -- no offer lasts longer
    local isOffer = value and not value.err and string.find(value, OFFER_PATTERN)
    replies[#replies + 1] = isOffer and {ms, value} or ms
  end
  return replies
end
