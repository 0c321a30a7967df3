-- guard: a script of redlock
local fields=redis.call('HMGET',KEYS[1],"marker","guard","since","note")
local marker,guard,stamp,note=fields[1],fields[2],fields[3],fields[4]
if guard=="tentative" then
return string.find(marker or ''," new=%x+$") and guard or "on"
elseif marker and string.sub(marker,1,#"redlock/2 cleared")~="redlock/2 cleared" then
return "on"
elseif guard then
return guard
elseif stamp or note=='' then
return "on"
end
local stripes={"ready"}
for i=1,1024 do
stripes[i+1]=string.format('%d',i - 1)
end
local counters=redis.call('HMGET',KEYS[1],unpack(stripes))
for i=1,#stripes do
if counters[i] then
return "off"
end
end
return ""