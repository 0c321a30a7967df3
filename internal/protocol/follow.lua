-- FOLLOW token ttl fence from: acquire the keys behind the holder of the token from, which is in the same pool. It replies as ACQUIRE does.
--
-- A missing key gets the token. A key that holds from counts as granted and gets the TTL, but keeps its value until the holder's RELEASE
-- with PASS_TO. Any other value denies the request, also an offer or the mark of a revocation. No queue is read or changed.

-- follow returns nil, or the reply that refuses the request.
function follow(first, last, token, ttl, from)
  local missing
  for i = first, last do
    local value = redis.pcall('GETRANGE', KEYS[i], '0', VALUE_END) or ''
    if value ~= from and value ~= token then
      local left = redis.call('PTTL', KEYS[i])
      if left ~= TTL_MISSING then
        return value.err or {i - first + 1, left, value}
      end
      missing = missing or {}
      missing[i] = true
    end
  end
  for i = first, last do
    local err
    if missing and missing[i] then
      err = redis.pcall('SET', KEYS[i], token, 'PX', ttl).err
    else
      err = topUp(KEYS[i], ttl)
    end
    if err then
      return err
    end
  end
end

-- passKey gives a key to a follower's token, with the expiry that it has. It returns RELEASED or an error.
function passKey(key, follower)
  local err = redis.pcall('SET', key, follower, 'KEEPTTL').err
  if err then -- a script that has written may go on writing on a full server
    redis.pcall('PEXPIRE', key, decimal(redis.call('PTTL', key) + 1))
    err = redis.pcall('SET', key, follower, 'KEEPTTL').err
  end
  return err or RELEASED
end
