-- guard: say whether this server's clients have a restart guard. It writes nothing.
--
-- KEYS[1]  the hash with this server's marker and fence counters
--
-- Replies
--   GUARD_ON, GUARD_OFF, GUARD_TENTATIVE
--   GUARD_UNKNOWN  no client has left a trace
--
-- Stored data may lack GUARD_FIELD. Then a stamp, or the erased note of redlock init, shows a guard, and counters alone show that there is none.

local fields = redis.call('HMGET', KEYS[1], MARKER_FIELD, GUARD_FIELD, SINCE_FIELD, NOTE_FIELD)
local marker, guard, stamp, note = fields[1], fields[2], fields[3], fields[4]
if guard == GUARD_TENTATIVE then -- it holds only for a new nonce; stored data may have it beside a later marker
  return string.find(marker or '', NEW_PATTERN) and guard or GUARD_ON
elseif marker and string.sub(marker, 1, #CLEARED) ~= CLEARED then
  return GUARD_ON
elseif guard then
  return guard
elseif stamp or note == '' then
  return GUARD_ON
end
local stripes = {READY_FIELD}
for i = 1, STRIPES do
  stripes[i + 1] = string.format('%d', i - 1)
end
local counters = redis.call('HMGET', KEYS[1], unpack(stripes))
for i = 1, #stripes do
  if counters[i] then
    return GUARD_OFF
  end
end
return GUARD_UNKNOWN
