-- lock: acquire, renew and release locks, or say how long they last. One call serves a list of requests, in their order.
--
-- KEYS     the keys of the requests, and last the hash with this server's marker and fence counters
-- ARGV[1]  how many counters follow
--          ... the counters of acquires and renewals, one for each of their keys: fields of the hash
--          unless there are none: the marker of a server that votes; empty where every server votes that has none
--                                 the last second of this server's clock at which an acquire or a renewal may be applied
--          ... the requests. One with several keys has 'keys' and their number in front
--                'acquire', token, TTL in milliseconds, proposed fence, place
--                'adopt', token, TTL in milliseconds, proposed fence, another token: an acquire of keys that hold this other token
--                'handoff', the same: the owner changes its token for good, and the keys get this TTL even if they had more
--                'renew', token, TTL in milliseconds, fence
--                'prolong', token, TTL in milliseconds, fence: a renewal that never sets a missing key, and counts only where the server votes
--                'release', token, next
--                'unlock', token, next: a release that also says whether the keys held the token
--                'peek'
--          A fence has 16 digits; all zero: none is proposed. For place and next see queue.lua. A release without a token is for
--          keys that were offered to a call that does not want them. A token that begins with '&' shares its key with others of that
--          kind; such a request has one key.
--
-- Replies with this server's time in microseconds since 1970 (0 without counters), and then the answer to each request. If a single
-- request is answered 1, or a single release 0, the reply is the time alone: Redis takes as long for a list as for a command.
--   acquire  1           granted with the proposed fence (adopt, handoff: the same answers; a missing key is denied with -2 ms)
--            f           granted with fence f: one more than the highest counter
--            {i, ms, v}  denied: its key i holds v for another ms milliseconds (-1: without expiry). The place, if there is one, is in
--                        the key's queue. A fourth element is why the server refuses queues; for adopt, 1 if v is an open
--                        try that may give the key back, else 0
--            -3          a counter is damaged, or used up
--   renew    1           still ours: every key held the token
--            2           refilled: some keys were missing, or offered to a waiting call, and are set again. This is no vote, for the
--                        server forgot the lock for a while
--            3           as 1 or 2, but the server has no vote
--            0           not ours: a key belongs to another, or holds foreign data
--            4           not ours any more: an operator has revoked it. The key's value begins with '!', see internal/token
--   both     -1          late
--            -2          no vote (renew: and not ours)
--   release  0           done: no key holds the token
--            -1          the same, but the server refuses queues or messages
--   unlock   0, -1       as release, and every key held the token
--            {r, w, m}   one did not. r: as release; w: 4 if it is revoked, else 0; m: the marker, which tells whether the server votes
--   peek     {ms, ...}   what PTTL says of each key
--   any      text        the marker, where none was expected; or an error, after which nobody knows what was written
--
-- An acquire or a renewal gives all its keys to the token, or none. The same token twice is granted twice, so a request whose reply was
-- cut off can be sent again; but with another fence, for the first copy may have failed before it wrote its counter. Renewals have a last
-- second, too: a late one could keep alive, for a TTL, a key that an earlier one gave back in time to a lock that has ended since.
--
-- One caller waits for this script alone, so a call does nothing that its requests do not need: to define a function takes as long as
-- half a command.

local call, pcall, keys, argv = redis.call, redis.pcall, KEYS, ARGV
local state = keys[#keys]
local at = 2 + argv[1] -- of the next argument
local micros, votes, refusal, counters

-- 1. For acquires and renewals: the time, the marker and the counters.
if at > 2 then
  local marker, latest, time = argv[at], argv[at + 1], call('TIME')
  micros = time[1] * 1000000 + time[2]
  local found = pcall('HMGET', state, 'marker', unpack(argv, 2, at - 1))
  votes = marker == '' or found[1] == marker
  if micros >= (latest + 1) * 1000000 then
    refusal = -1
  elseif found.err then
    refusal = found.err
  elseif marker == '' and found[1] and not string.find(found[1], '^redlock/2 cleared') then
    refusal = found[1]
  end
  counters = {}
  for i = 2, at - 1 do
    counters[argv[i]] = found[i] or '' -- decimals of one width, compared as text
  end
  at = at + 2
end

-- 2. One request after the other. One that fails does not touch the others.
local replies, raised, claim, share, release
local first, counter = 1, 2 -- of the next request
while argv[at] do
  local last = first
  if argv[at] == 'keys' then
    last, at = first + argv[at + 1] - 1, at + 2
  end
  local op, token, ttl, fence = argv[at], argv[at + 1], argv[at + 2], argv[at + 3]
  local reply, set, place, from

  -- An acquire gets a fence above all that this server gave for its keys. A single key that is free costs one command.
  if op == 'acquire' or op == 'adopt' or op == 'handoff' then
    place = argv[at + 4]
    if op ~= 'acquire' then
      from = place
      place = ''
    end
    reply = refusal or not votes and -2
    local top = counters[argv[counter]]
    for i = counter + 1, counter + last - first do
      if counters[argv[i]] > top then
        top = counters[argv[i]]
      end
    end
    if top >= fence then
      if #top == 16 and tonumber(top) and tonumber(top) < 9e15 then
        fence = string.format('%016.0f', tonumber(top) + 1)
      else
        reply = reply or -3
      end
    elseif fence == '0000000000000000' then
      fence = '0000000000000001'
    end
    if first == last and not (reply or from or string.byte(token) == 38) then -- 38: '&', of a reader
      set = pcall('SET', keys[first], token, 'NX', 'PX', ttl)
      reply = set and set.err
    end
  elseif op == 'renew' then
    reply = refusal
  elseif op == 'prolong' then
    reply, from = refusal or not votes and -2, token
  end

  if not (reply or set or claim) then
    -- include queue.lua
  end
  if op == 'unlock' or op == 'release' then
    local lacks
    reply, lacks = release(first, last, token, argv[at + 2])
    if lacks and op == 'unlock' then
      reply = {reply, lacks, pcall('HMGET', state, 'marker')[1] or ''}
    end
    at = at + 3
  elseif op == 'peek' then
    reply = {}
    for i = first, last do
      reply[#reply + 1] = call('PTTL', keys[i])
    end
    at = at + 1
  else
    local taken
    if not (reply or set) then
      reply, taken = (string.byte(token) == 38 and share or claim)(first, last, token, ttl, place, from, op == 'adopt')
    end
    if not reply then
      -- Only where every key is ours: raised elsewhere, counters would give two owners one fence.
      raised = raised or {}
      for i = counter, counter + last - first do
        if counters[argv[i]] < fence then
          counters[argv[i]] = fence
          raised[#raised + 1] = argv[i]
          raised[#raised + 1] = fence
        end
      end
      if place then
        reply = fence == argv[at + 3] and 1 or tonumber(fence)
      else
        reply = not votes and 3 or taken > 0 and 2 or 1
      end
    end
    at = at + (place and 5 or 4)
    counter = counter + last - first + 1
  end
  if replies then
    replies[#replies + 1] = reply
  else
    replies = {micros or 0, reply}
  end
  first = last + 1
end

-- 3. The counters. If they cannot be written, every grant and renewal is answered with the error, so that it is undone.
if raised and raised[1] then
  local done = pcall('HSET', state, unpack(raised))
  for i = 2, type(done) == 'table' and #replies or 1 do
    if type(replies[i]) == 'number' and replies[i] > 0 then
      replies[i] = done.err
    end
  end
end
if #replies == 2 and replies[2] == (micros and 1 or 0) then
  return replies[1]
end
return replies
