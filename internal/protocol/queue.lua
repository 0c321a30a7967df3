-- queue: which processes wait for a key on this server, and which of them is next. lock.lua includes this file.
-- An acquire that is denied puts its place into the queue. A release takes the first place out.
--
--   place    a time in microseconds, with 16 digits, and a name: 1797564678123456@Jk3tN0p8RsY.host-7:4211
--            Places are compared as text, so the earliest one is the first. The names of readers end with '&'.
--   queue    own .. 'queue:' .. key: a sorted set of names, with the time as the score
--   offer    a place as the value of a lock's key, for 200 ms. It is not a lock: a process with that name, or with an earlier
--            place, may take the key. For all others it is taken. A lock that is already held on other servers has the place
--            '0', before all others and in no queue. Without it, calls that ask again and again would keep the lock off this server.
--   readers  own .. 'readers:' .. key: a sorted set of the tokens that share a key, with the millisecond in which each ends as the
--            score. It counts only while the key has the value '&readers'. The key ends with the last of them. Their tokens begin with '&'.
--   try      own .. 'adopting:' .. key: '<' and the token from which an adopter has taken the key, until that token would have expired.
--            Only while it is there can the key go back to that token. A release of that token removes it: the winner sends one.
--
-- The including script declares claim, share and release, and defines the rest that they use. A server that refuses these commands has no
-- queues; locks still work.
-- Numbers that go to a command are strings here: from a Lua number Redis has to format one, which takes as long as the command.

local own = string.sub(state, 1, -5) -- the prefix of this library's names: that of the state's key, without "node"

-- enqueue puts a place into the queue. It returns nil, or the error of a server that refuses.
local function enqueue(key, place)
  local done = pcall('ZADD', own .. 'queue:' .. key, string.sub(place, 1, 16), string.sub(place, 17))
  pcall('PEXPIRE', own .. 'queue:' .. key, '600000')
  return type(done) == 'table' and done.err or nil
end

-- offered says whether a value is an offer to the place's name. No other value has the same random characters there.
local function offered(value, place)
  return #place > 16 and string.sub(value, 17) == string.sub(place, 17)
end

-- pass offers a key to the first process in its queue that is subscribed, and removes those before it. It returns 1; 0 if there
-- is none; -1 if the server refuses. In mode '&' readers have the key: then it tells all readers up to the first process that waits to
-- write, and returns the place of that one. It asks that one whether it still waits, with a '?' in front of the message.
local function pass(key, mode, place)
  local queue = own .. 'queue:' .. key
  for _ = 1, 1000 do
    local first = pcall('ZRANGE', queue, '0', '0', 'WITHSCORES')
    local name = first[1]
    local offer = name and string.format('%016.0f', tonumber(first[2])) .. name
    if not name or mode == '>' and place < offer then
      return first.err and -1 or 0
    end
    local writes, receivers = mode == '&' and string.sub(name, -1) ~= '&', 0
    if name ~= string.sub(place, 17) or mode ~= '>' and mode ~= '&' then
      receivers = pcall('PUBLISH', own .. 'turn:' .. string.match(name, '^[^/&]*'),
        (writes and '?' or '') .. name .. ' ' .. string.sub(place, 17) .. ' ' .. key)
    end
    if type(receivers) == 'table' then
      return -1
    elseif writes and receivers > 0 then
      return offer
    elseif type(pcall('ZREM', queue, name)) == 'table' then
      return -1
    elseif receivers > 0 and mode ~= '&' then
      return pcall('SET', key, offer, 'PX', '200').err and -1 or 1
    end
  end
  return 0
end

-- claim gives the keys from first to last to the token, or none of them. A place may overwrite later offers; without one, this is a
-- renewal, which may overwrite all. If from is given, each key must hold that token, or ours already; tries says that it may be given
-- back. claim returns the reply of a request that is refused, or nil and how many keys the token did not hold.
claim = function(first, last, token, ttl, place, from, tries)
  local taken, offers = 0, {}
  for i = first, last do
    local owner = pcall('GETRANGE', keys[i], '0', '101') -- one byte more than a token may have: values of others may have 512 MB
    if owner ~= token then
      local err, left, before = type(owner) == 'table' and owner.err, call('PTTL', keys[i]), place or '0'
      -- A lock of another library may look like an offer, but lasts longer.
      local yields = owner == from or not (from or err) and before ~= '' and (before < owner or offered(owner, before))
        and left >= 0 and left <= 200 and string.find(owner, '^' .. string.rep('%d', 16) .. '@')
      if err and (place or not string.find(err, 'WRONGTYPE', 1, true)) then
        return err
      elseif (left ~= -2 or from) and not yields then
        if place then
          if owner == '&readers' then -- name the last of them
            owner = pcall('ZRANGE', own .. 'readers:' .. keys[i], '-1', '-1')[1] or owner
          end
          local try = tries and pcall('GETRANGE', own .. 'adopting:' .. keys[i], '0', '102')
          if type(try) == 'string' then
            return {i - first + 1, left, owner, try == '<' .. from and 1 or 0}
          end
          return {i - first + 1, left, owner, #place > 1 and enqueue(keys[i], place) or nil}
        end
        -- The mark of a revoked lock begins with '!', and ends as its token.
        local revoked = not err and string.byte(owner) == 33 and (token == '&readers' or string.sub(owner, 23) == string.sub(token, 23))
        return votes and (revoked and 4 or 0) or -2
      end
      taken, offers[i] = taken + 1, owner
    end
  end
  for i = first, not place and last or 0 do -- first: a script that has written may go on writing on a full server
    local ms = from and string.format('%.0f', math.max(call('PTTL', keys[i]), tonumber(ttl))) or ttl
    local done = (offers[i] or '') == '' and pcall('PEXPIRE', keys[i], ms)
    if type(done) == 'table' then
      return done.err
    end
  end
  for i = first, last do
    local offer, done = offers[i], nil
    if offer then
      -- Who takes it from another token may have to give it back, so it must not end earlier.
      local left = tries and call('PTTL', keys[i])
      done = pcall('SET', keys[i], token, 'PX', tries and string.format('%.0f', math.max(left, tonumber(ttl))) or ttl)
      if tries and left > 0 and not done.err then
        pcall('SET', own .. 'adopting:' .. keys[i], '<' .. from, 'PX', string.format('%.0f', left))
      end
    elseif place and call('PTTL', keys[i]) < tonumber(ttl) then -- an acquire that comes late must not cut a renewal short
      done = pcall('PEXPIRE', keys[i], ttl)
    end
    if type(done) == 'table' and done.err then
      return done.err
    elseif offer and offer ~= '' and offer ~= from and not offered(offer, place or '0') then
      enqueue(keys[i], offer)
    end
  end
  return nil, taken
end

-- share gives a key to one more reader. It returns the same as claim. A reader may join others, unless a process waits to write and has an
-- earlier place.
share = function(at, _, token, ttl, place)
  local key, readers = keys[at], own .. 'readers:' .. keys[at]
  local joins, lasts = pcall('GETRANGE', key, '0', '101') == '&readers', ttl
  if joins then
    local writer = pass(key, '&', place or '')
    if place and place ~= '0' and type(writer) == 'string' and (place == '' or writer < place) then
      return {1, call('PTTL', key), writer, #place > 1 and enqueue(key, place) or nil}
    end
    lasts = string.format('%.0f', math.max(call('PTTL', key), tonumber(ttl)))
  end
  local reply = claim(at, at, '&readers', lasts, place)
  if reply then
    return reply
  end
  if not joins then
    pcall('DEL', readers)
    pass(key, '&', place or '')
  end
  local now = math.floor(micros / 1000)
  local first = pcall('ZRANGE', readers, '0', '0', 'WITHSCORES')
  if first[2] and tonumber(first[2]) < now then
    pcall('ZREM', readers, first[1]) -- it died
  end
  -- As in claim, an acquire that comes late must not cut a renewal short. INCR reads the score: ZSCORE would need another ACL permission,
  -- and GT needs Redis 6.2.
  local ends = string.format('%.0f', now + ttl)
  local new = first.err and first or place and pcall('ZADD', readers, 'NX', ends, token)
  if not new or new == 0 and tonumber(call('ZADD', readers, 'INCR', '0', token)) < now + ttl then
    new = pcall('ZADD', readers, ends, token)
  end
  if type(new) == 'table' then
    return new.err, joins or call('DEL', key)
  end
  pcall('PEXPIRE', readers, string.format('%.0f', lasts + 1000)) -- it must not end before the key
  return nil, new
end

-- release gives back the keys from first to last that hold the token or are offered to us, and offers them to the next process. It does
-- the same for missing keys, and leaves the keys of others as they are. next says what to do with our place:
--   ''           we have none
--   '=' place    leave the queue as it is
--   '-' place    remove our name from the queue
--   '+' place    put it into the queue first, for we still wait
--   '>' place    our next acquire follows at once: leave the key free for it, unless another process has an earlier place
--   '<' token    we took the key from this token, and give it back to that, with the expiry that it had, if the try is still open
-- It returns 0; -1 if the server refuses queues or messages; or the error because of which a key is still there. If a key did not hold the
-- token, it also returns what a renewal would answer to that: 4 if it is revoked, else 0.
release = function(first, last, token, next)
  local mode, place, reply, lacks = string.sub(next, 1, 1), string.sub(next, 2), 0
  for i = first, last do
    local key = keys[i]
    local owner = pcall('GETRANGE', key, '0', '101')
    if type(owner) == 'table' and not string.find(owner.err, 'WRONGTYPE', 1, true) then
      return owner.err
    elseif type(owner) == 'table' then
      lacks = lacks or 0
    else
      if mode == '+' then
        enqueue(key, place)
      elseif mode == '-' then
        pcall('ZREM', own .. 'queue:' .. key, string.sub(place, 17))
      end
      if owner == '&readers' then
        local readers = own .. 'readers:' .. key
        local before = pcall('ZRANGE', readers, '-1', '-1', 'WITHSCORES')
        local removed = before.err or before[2] and pcall('ZREM', readers, token) or 0
        if removed == 0 then
          lacks = lacks or 0
        elseif removed == 1 then
          local last = pcall('ZRANGE', readers, '-1', '-1', 'WITHSCORES')
          local left = last[2] and call('PTTL', key) + last[2] - before[2] or 0
          if left <= 0 then
            owner = token -- nobody else reads, so the key is ours to give back
          elseif last[2] ~= before[2] then
            pcall('PEXPIRE', key, string.format('%.0f', left)) -- it ends with the last of the others
          end
        end
        if owner ~= token and mode == '-' then
          pass(key, '&', place) -- readers may have waited behind us
        end
      elseif owner ~= token then
        local revoked = string.byte(owner) == 33 and (string.byte(token) == 38 or string.sub(owner, 23) == string.sub(token, 23)) -- as in claim
        lacks = revoked and 4 or lacks or 0
        if token ~= '' and pcall('GETRANGE', own .. 'adopting:' .. key, '0', '102') == '<' .. token then
          pcall('DEL', own .. 'adopting:' .. key)
        end
      end
      local missing = owner == '' and call('PTTL', key) == -2
      if mode == '<' then
        local try, done = own .. 'adopting:' .. key, nil
        if owner ~= '' and owner == token then
          local open = pcall('GETRANGE', try, '0', '102')
          local left = open == next and call('PTTL', try) or 0
          if type(open) == 'table' then -- the server keeps no tries for us
            done = pcall('SET', key, place, 'KEEPTTL')
          elseif left > 0 then
            pcall('DEL', try)
            done = pcall('SET', key, place, 'PX', string.format('%.0f', left))
          else
            done = pcall('DEL', key)
          end
        end
        if type(done) == 'table' and done.err then
          return done.err
        end
      elseif missing or owner ~= '' and owner == token or offered(owner, place) then
        local passed = pass(key, mode, place)
        local deleted = passed ~= 1 and not missing and pcall('DEL', key)
        if type(deleted) == 'table' then
          return deleted.err
        end
        reply = math.min(reply, passed)
      end
    end
  end
  return reply, lacks
end
