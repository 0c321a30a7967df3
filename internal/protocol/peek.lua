-- PEEK: say how long the keys last.
--
-- Replies
--   {ms, ...}  what PTTL says of each key

function peek(first, last)
  local ttls = {}
  for i = first, last do
    ttls[#ttls + 1] = redis.call('PTTL', KEYS[i])
  end
  return ttls
end
