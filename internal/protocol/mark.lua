-- mark: replace this server's marker, if it is still the expected one, and raise counters before that.
--
-- KEYS[1]  the hash with this server's marker and fence counters
-- ARGV[1]  the marker that is expected; empty: none
-- ARGV[2]  the new one
-- ARGV[3]  ... pairs of a stripe and what its counter must not be below, of FENCE_DIGITS. A field of any other length is overwritten:
--          a damaged counter, or the marker's note
--
-- Replies
--   REPLACED
--   text      the marker that is there instead; nothing was written

local marker = redis.call('HGET', KEYS[1], MARKER_FIELD) or ''
if marker ~= ARGV[1] then
  return marker
end
for i = 3, #ARGV, 2 do
  local counter = redis.call('HGET', KEYS[1], ARGV[i])
  if not counter or #counter ~= FENCE_DIGITS or counter < ARGV[i + 1] then
    redis.call('HSET', KEYS[1], ARGV[i], ARGV[i + 1])
  end
end
redis.call('HSET', KEYS[1], MARKER_FIELD, ARGV[2])
return REPLACED
