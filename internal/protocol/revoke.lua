-- revoke: put a mark in the place of a lock's token, so that its holder cannot renew it any more.
-- The key stays at least as long as it would have without renewals, so nobody else gets the lock while its holder may still work.
--
-- KEYS[1]  the lock's key
-- KEYS[2]  the list of its readers, if it is shared
-- ARGV[1]  the ID of the token: the first 8 digits of its SHA-1. If it is that of a reader, all readers lose the lock.
--          Empty: only a mark that is there already is made to last longer
-- ARGV[2]  how many milliseconds the mark must last at least
-- ARGV[3]  and at most
--
-- Replies with how many milliseconds the mark lasts, also if it was there before; 0: there is neither the token nor a mark

local value = redis.call('GETRANGE', KEYS[1], '0', '101')
local mark = string.sub(value, 1, 14) == string.rep('!', 14) and value
for _, token in ipairs(value == '&readers' and redis.call('ZRANGE', KEYS[2], '0', '-1') or {value}) do
  if string.sub(redis.sha1hex(token), 1, 8) == ARGV[1] then
    mark = string.rep('!', 14) .. ARGV[1] .. string.sub(string.gsub(token, '^&', ''), 23)
  end
end
if not mark then
  return 0
end
local left = math.min(math.max(redis.call('PTTL', KEYS[1]), tonumber(ARGV[2])), tonumber(ARGV[3]))
left = string.format('%.0f', left)
redis.call('PEXPIRE', KEYS[1], left) -- first: a script that has written may go on writing on a full server
redis.call('SET', KEYS[1], mark, 'PX', left)
return tonumber(left)
