-- mark: replace this server's marker, if it is still the expected one, and raise counters before that.
--
-- KEYS[1]  the hash with this server's marker and fence counters
-- ARGV[1]  the marker that is expected; empty: none
-- ARGV[2]  the new one
-- ARGV[3]  ... if the roster is replaced, too: ROSTER_FIELD, the one that is expected, and the new one
--          ... pairs of a stripe and what its counter must not be below, of FENCE_DIGITS. A field of any other length is overwritten:
--          a damaged counter, the marker's note, or GUARD_FIELD
--
-- Replies
--   REPLACED
--   text      the marker that is there now: it or the roster is another one, and nothing was written; or the new one with its salt
--   NO_TIME   as an error, if there is no time for the salt. Nothing was written
--
-- A flush makes the marker missing again, so a copy of a request that expects none could be applied twice. If it wrote the same nonce, no
-- client would see the flush. So the last digits of such a nonce are replaced by a salt, which depends on the server's time.

local marker = redis.call('HGET', KEYS[1], MARKER_FIELD) or ''
if marker ~= ARGV[1] then
  return marker
end
local time = marker == '' and string.find(ARGV[2], NEW_PATTERN) and redis.pcall('TIME')
if time and tonumber(time[1] or 0) == 0 then
  return {err = NO_TIME .. (time.err or 'it is 0')}
end
local first = 3
if ARGV[3] == ROSTER_FIELD then
  if (redis.call('HGET', KEYS[1], ROSTER_FIELD) or '') ~= ARGV[4] then
    return marker
  end
  if marker == ARGV[2] then -- a full server still renews locks, so it must be a witness. A script that has written may go on writing
    redis.pcall('PEXPIRE', KEYS[1] .. ':probe', '1')
  end
  redis.call('HSET', KEYS[1], ROSTER_FIELD, ARGV[5])
  first = 6
end
for i = first, #ARGV, 2 do
  local counter = redis.call('HGET', KEYS[1], ARGV[i])
  if not counter or #counter ~= FENCE_DIGITS or counter < ARGV[i + 1] then
    redis.call('HSET', KEYS[1], ARGV[i], ARGV[i + 1])
  end
end
if time then
  local salt = string.sub(redis.sha1hex(ARGV[2] .. time[1] .. ' ' .. time[2]), 1, SALT_LEN)
  marker = string.sub(ARGV[2], 1, #ARGV[2] - SALT_LEN) .. salt
  redis.call('HSET', KEYS[1], MARKER_FIELD, marker)
  return marker
end
redis.call('HSET', KEYS[1], MARKER_FIELD, ARGV[2])
return REPLACED
