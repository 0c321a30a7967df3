-- mark: a script of redlock
local marker=redis.call('HGET',KEYS[1],"marker") or ''
if marker~=ARGV[1] then
return marker
end
local time=marker=='' and string.find(ARGV[2]," new=%x+$") and redis.pcall('TIME')
if time and tonumber(time[1] or 0)==0 then
return {err="ERR TIME has failed in a script: " .. (time.err or 'it is 0')}
end
local first=3
if ARGV[3]=="roster" then
if (redis.call('HGET',KEYS[1],"roster") or '')~=ARGV[4] then
return marker
end
if marker==ARGV[2] then
redis.pcall('PEXPIRE',KEYS[1] .. ':probe','1')
end
redis.call('HSET',KEYS[1],"roster",ARGV[5])
first=6
end
for i=first,#ARGV,2 do
local counter=redis.call('HGET',KEYS[1],ARGV[i])
if not counter or #counter~=16 or counter<ARGV[i+1] then
redis.call('HSET',KEYS[1],ARGV[i],ARGV[i+1])
end
end
if time then
local salt=string.sub(redis.sha1hex(ARGV[2] .. time[1] .. ' ' .. time[2]),1,16)
marker=string.sub(ARGV[2],1,#ARGV[2] - 16) .. salt
redis.call('HSET',KEYS[1],"marker",marker)
return marker
end
redis.call('HSET',KEYS[1],"marker",ARGV[2])
return 1