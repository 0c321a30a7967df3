--!df flags=allow-undeclared-keys
-- lock: a script of redlock
local function _f(_n)










local rollCalled
local own=string.sub(KEYS[#KEYS],1,-#"node" - 1)
local _defined={nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,nil,}
_f=function(_n)
local _g=_defined[_n]
if not _g then
if _n<27 then if _n<14 then if _n<7 then if _n<4 then if _n<2 then _g=function(deadline)
local key=own .. "clock"
if deadline<=0 then
local err=_f(52)(redis.pcall('SET',key,'','XX','PXAT','1'))
return err and 0 or 1,err
end
local err=redis.pcall('SET',key,'','PXAT',_f(51)(deadline)).err
if err then
redis.pcall('DEL',key)
if redis.pcall('SET',key,'','PXAT',_f(51)(deadline)).err then
return 0,err
end
end
local left=redis.pcall('PTTL',key)
redis.pcall('DEL',key)
if _f(52)(left) then
return 0,left.err
end
return (deadline - math.max(left,0)) * 1000,err
end else if _n<3 then _g=function(command,key)
local known,allowed=pcall(redis.acl_check_cmd,command,key)
return known and allowed
end else _g=function(at,served)
local ARGV,last=ARGV,#ARGV
if ARGV[at]=="unlocks" then
for i=served+1,#KEYS - 1 do
ARGV[last+1],ARGV[last+2],ARGV[last+3]="unlock",ARGV[at+i],''
last=last+3
end
return
end
local places,from=ARGV[at+2],1
for i=1,#KEYS - 1 do
local space=string.find(places,' ',from,true)
if i>served then
ARGV[last+1],ARGV[last+2],ARGV[last+3]="acquire",ARGV[at+2 * i+1],ARGV[at+1]
ARGV[last+4],ARGV[last+5]=ARGV[at+2 * i+2],string.sub(places,from,space - 1)
last=last+5
end
from=space+1
end
end end end else if _n<5 then _g=function(micros,count)
local replies={micros or 0}
for i=2,count+1 do
replies[i]=micros and 1 or 0
end
return replies
end else if _n<6 then _g=function(first,last,token,ttl,place,standing)
local replaced,obstacle,value,left=_f(47)(first,last,token,place)
if standing and replaced then
obstacle,value,left=_f(29)(first,last,replaced,place)
end
if obstacle then
local holder=value=="&readers" and _f(24)(KEYS[obstacle]) or value
return value.err or {obstacle - first+1,left,holder,_f(6)(obstacle,first,last,place,standing)}
end
for i=first,last do
local err
if replaced and replaced[i] then
err=_f(34)(KEYS[i],replaced[i],token,ttl,place)
else
err=_f(49)(KEYS[i],ttl)
end
if err then
return err
end
end
end else _g=function(obstacle,first,last,place,standing)
for i=first,last do
if i~=obstacle and standing==113 then
_f(27)(KEYS[i],_f(37)(place))
elseif i~=obstacle and standing then
_f(25)(KEYS[i],place,standing)
end
end
return _f(25)(KEYS[obstacle],place,standing)
end end end end else if _n<10 then if _n<8 then _g=function(token,serial,micros)
local note,lastSecond=own .. "shortened:" .. serial .. ':' .. token,ARGV[3+ARGV[1]]
local lasts=_f(51)((lastSecond+1 - math.floor(micros / 1000000)) * 1000)
if redis.pcall('PEXPIRE',note,lasts)==1 then
return "lengthen"
end
return "hold",redis.pcall('SET',note,'1','PX',lasts).err
end else if _n<9 then _g=function(first,last,token,ttl,votes)
local replaced,obstacle,value=_f(47)(first,last,token,"0")
if obstacle then
return _f(10)(value,token,votes)
end
for i=first,last do
local offered=replaced and replaced[i] and replaced[i]~=''
local done=offered or redis.pcall('PEXPIRE',KEYS[i],ttl)
if type(done)=='table' then
return done.err
end
end
if not replaced then
return nil,false
end
for i=first,last do
local err=replaced[i] and _f(34)(KEYS[i],replaced[i],token,ttl,"0")
if err then
return err
end
end
return nil,true
end else _g=function(key,micros)
local ends=redis.pcall('ZRANGE',own .. "readers:" .. key,'-1','-1','WITHSCORES')[2]
local left=ends and ends - math.floor(micros / 1000)+1
if left and left<redis.call('PTTL',key) then
redis.pcall('PEXPIRE',key,_f(51)(left))
end
end end end else if _n<12 then if _n<11 then _g=function(value,token,votes)
if value.err and not _f(53)(value.err) then
return value.err
end
local loss=value.err and 0 or _f(48)(token,value)
return (votes or loss==4) and loss or (-2)
end else _g=function(key,value,ours,token,verb,place)
if value.err then
return _f(53)(value.err) and 0 or value.err,0
end
local offered,refused,later
if verb=="*" then
if _f(35)(value,place) then
redis.pcall('PEXPIRE',key,"200")
else
redis.pcall('SET',key,place,'NX','PX',"200")
end
return 0
elseif verb=="+" then
_f(25)(key,place)
elseif verb=="-" then
refused=_f(27)(key,_f(37)(place))
end
local loss
if value=="&readers" then
local err
ours,loss,err=_f(23)(key,token)
if err then
return err
end
if verb=="-" and not ours then
_f(30)(key,place)
end
elseif value~=token then
loss=_f(48)(token,value)
_f(16)(key,token)
end
local missing=value=='' and redis.call('PTTL',key)==(-2)
if verb=="<" then
local reply=not ours and 0 or _f(15)(key,place)
if reply then
return reply,loss
end
place=""
elseif not (ours or missing or _f(35)(value,place)) then
return 0,loss
end
if not refused then
offered,refused,later=_f(28)(key,place,verb==">")
end
if later then
offered=not redis.pcall('SET',key,place,'PX',"200").err
end
if not (offered or missing) then
local deleted=redis.pcall('DEL',key)
if type(deleted)=='table' then
return deleted.err
end
end
return refused and (-1) or 0,loss
end end else if _n<13 then _g=function(op,first,last,token,ttl,from)
local replaced,obstacle,value,left=_f(47)(first,last,token,"",from)
if obstacle then
local key=KEYS[obstacle]
return value.err or {obstacle - first+1,left,value=="&readers" and _f(24)(key) or value,op=="adopt" and _f(17)(key,from) or nil}
end
for i=first,last do
local err
if not (replaced and replaced[i]) then
err=_f(49)(KEYS[i],ttl)
elseif op=="adopt" then
err=_f(14)(KEYS[i],token,ttl,from)
else
err=redis.pcall('SET',KEYS[i],token,'PX',ttl).err
end
if err then
return err
end
end
end else _g=function(first,last,token,ttl,votes)
if not votes then
return (-2)
end
local _,obstacle,value=_f(47)(first,last,token,"",token)
if obstacle then
return _f(10)(value,token,votes)
end
for i=first,last do
local err=_f(52)(redis.pcall('PEXPIRE',KEYS[i],_f(50)(ttl,redis.call('PTTL',KEYS[i]))))
if err then
return err
end
end
end end end end end else if _n<20 then if _n<17 then if _n<15 then _g=function(key,token,ttl,from)
local left=redis.call('PTTL',key)
local err=redis.pcall('SET',key,token,'PX',_f(50)(ttl,left)).err
if left>0 and not err then
redis.pcall('SET',own .. "adopting:" .. key,"<" .. from,'PX',_f(51)(left))
end
return err
end else if _n<16 then _g=function(key,from)
local try=_f(17)(key,from)
if not try then
return redis.pcall('SET',key,from,'KEEPTTL').err or 0
end
local left=try==1 and redis.call('PTTL',own .. "adopting:" .. key) or 0
if left<=0 then
return nil
end
redis.pcall('DEL',own .. "adopting:" .. key)
return redis.pcall('SET',key,from,'PX',_f(51)(left)).err or 0
end else _g=function(key,from)
if from~='' and _f(17)(key,from)==1 then
redis.pcall('DEL',own .. "adopting:" .. key)
end
end end end else if _n<18 then _g=function(key,from)
local record=redis.pcall('GETRANGE',own .. "adopting:" .. key,'0',"102") or ''
if not record.err then
return record=="<" .. from and 1 or 0
end
end else if _n<19 then _g=function(first,last,token,ttl,from)
local missing
for i=first,last do
local value=redis.pcall('GETRANGE',KEYS[i],'0',"101") or ''
if value~=from and value~=token then
local left=redis.call('PTTL',KEYS[i])
if left~=(-2) then
return value.err or {i - first+1,left,value}
end
missing=missing or {}
missing[i]=true
end
end
for i=first,last do
local err
if missing and missing[i] then
err=redis.pcall('SET',KEYS[i],token,'PX',ttl).err
else
err=_f(49)(KEYS[i],ttl)
end
if err then
return err
end
end
end else _g=function(key,follower)
local err=redis.pcall('SET',key,follower,'KEEPTTL').err
if err then
redis.pcall('PEXPIRE',key,_f(51)(redis.call('PTTL',key)+1))
err=redis.pcall('SET',key,follower,'KEEPTTL').err
end
return err or 0
end end end end else if _n<23 then if _n<21 then _g=function(at,token,ttl,place,standing,micros)
local key,lasts,claimant=KEYS[at],ttl,place
local value=redis.pcall('GETRANGE',key,'0',"101") or ''
local joins=value=="&readers"
if joins or value~='' and not value.err and _f(36)(value) and _f(33)(value,"0") and not _f(35)(value,place) then
local writer=_f(30)(key,place)
if writer and place~="0" and (place=="" or writer<place) then
return {1,redis.call('PTTL',key),writer,_f(25)(key,place,standing)}
elseif writer and standing then
_f(27)(key,_f(37)(place))
end
claimant,standing="0",nil
end
if joins then
lasts=_f(50)(ttl,redis.call('PTTL',key))
end
return _f(5)(at,at,"&readers",lasts,claimant,standing) or _f(22)(micros,key,joins,lasts,token,ttl,place)
end else if _n<22 then _g=function(at,token,ttl,votes,micros,onlyLater)
local key,lasts=KEYS[at],ttl
local joins=redis.pcall('GETRANGE',key,'0',"101")=="&readers"
if joins then
_f(30)(key,"")
lasts=_f(50)(ttl,redis.call('PTTL',key))
end
local refusal=_f(8)(at,at,"&readers",lasts,votes)
if refusal then
return refusal
end
return _f(22)(micros,key,joins,lasts,token,ttl,onlyLater and "")
end else _g=function(micros,key,joins,lasts,token,ttl,place)
local readers,now=own .. "readers:" .. key,math.floor(micros / 1000)
if not joins then
redis.pcall('DEL',readers)
_f(30)(key,place or "")
end
local earliest=redis.pcall('ZRANGE',readers,'0','0','WITHSCORES')
if earliest[2] and tonumber(earliest[2])<now then
redis.pcall('ZREM',readers,earliest[1])
end
local ends,added=_f(51)(now+ttl),nil
if earliest.err then
added=earliest
elseif place then
added=redis.pcall('ZADD',readers,'NX',ends,token)
if added==0 and tonumber(redis.call('ZADD',readers,'INCR','0',token))<now+ttl then
added=redis.pcall('ZADD',readers,ends,token)
end
else
added=redis.pcall('ZADD',readers,ends,token)
end
if type(added)=='table' then
if not joins then
redis.call('DEL',key)
end
return added.err
end
redis.pcall('PEXPIRE',readers,_f(51)(lasts+1000))
return nil,added>0
end end end else if _n<25 then if _n<24 then _g=function(key,token)
local readers=own .. "readers:" .. key
local before=redis.pcall('ZRANGE',readers,'-1','-1','WITHSCORES')
local removed=before.err or before[2] and redis.pcall('ZREM',readers,token) or 0
if removed==0 then
return false,0
elseif removed~=1 then
return false,nil,string.byte(token)==38 and (before.err or removed.err)
end
local after=redis.pcall('ZRANGE',readers,'-1','-1','WITHSCORES')
local left=after[2] and redis.call('PTTL',key)+after[2] - before[2] or 0
if left>0 and after[2]~=before[2] then
redis.pcall('PEXPIRE',key,_f(51)(left))
_f(31)(key,left)
end
return left<=0
end else _g=function(key)
return redis.pcall('ZRANGE',own .. "readers:" .. key,'-1','-1')[1]
end end else if _n<26 then _g=function(key,place,standing)
if place=="" or place=="0" then
return nil
elseif standing==115 then
_f(43)(key,_f(37)(place))
else
_f(42)(key,_f(37)(place))
end
return _f(26)(key,place)
end else _g=function(key,place)
local queue=own .. "queue:" .. key
local added=redis.pcall('ZADD',queue,string.sub(place,1,16),_f(37)(place))
redis.pcall('PEXPIRE',queue,"600000")
return _f(52)(added)
end end end end end end else if _n<40 then if _n<33 then if _n<30 then if _n<28 then _g=function(key,waiter)
_f(42)(key,waiter)
return _f(52)(redis.pcall('ZREM',own .. "queue:" .. key,waiter))
end else if _n<29 then _g=function(key,ourPlace,retake)
for _=1,1000 do
local waiter,place,err=_f(32)(key,'0')
if not waiter or retake and ourPlace<place then
return false,err,waiter
end
local us,waits,answers=_f(37)(ourPlace),false,false
if not (retake and waiter==us) then
waits,answers,err=_f(38)(key,waiter,us,'')
end
if not (answers or err) then
err=_f(27)(key,waiter)
end
if waits or err then
err=err or redis.pcall('SET',key,place,'PX',"200").err
return not err and place,err
end
end
end else _g=function(first,last,replaced,place)
for i=first,last do
if replaced[i] and (replaced[i]~='' or _f(32)(KEYS[i],'0')) then
_f(27)(KEYS[i],_f(37)(place))
local offer=_f(28)(KEYS[i],place,true)
if offer then
return i,offer,(-3)
end
end
end
end end end else if _n<31 then _g=function(key,ourPlace)
local expected,rank=0,'0'
for _=1,1000 do
local waiter,place=_f(32)(key,rank)
if not waiter then
return nil
end
local us,writes=_f(37)(ourPlace),not _f(36)(waiter)
local waits,answers,err
if waiter~=us then
answers=not writes and _f(41)(key,waiter)
if not answers then
waits,answers,err=_f(38)(key,waiter,us,writes and "?" or '')
end
end
if waits and writes then
return place
elseif answers and expected<32 then
expected=expected+1
rank=_f(51)(expected)
elseif err or _f(27)(key,waiter) then
return nil
end
end
end else if _n<32 then _g=function(key,left)
local waiter=left<1000 and _f(32)(key,'0')
if waiter then
_f(40)(key,waiter,'','')
end
end else _g=function(key,rank)
local found=redis.pcall('ZRANGE',own .. "queue:" .. key,rank,rank,'WITHSCORES')
return found[1],found[1] and string.format("%016.0f",tonumber(found[2])) .. found[1],found.err
end end end end else if _n<36 then if _n<34 then _g=function(value,place)
return place~="" and string.find(value,"^%d%d%d%d%d%d%d%d%d%d%d%d%d%d%d%d@") and (place<value or _f(35)(value,place))
end else if _n<35 then _g=function(key,value,token,ttl,place)
local err=redis.pcall('SET',key,token,'PX',ttl).err
if not err and value~='' and not _f(35)(value,place) then
_f(26)(key,value)
end
return err
end else _g=function(value,place)
return #place>16 and _f(37)(value)==_f(37)(place)
end end end else if _n<38 then if _n<37 then _g=function(name)
return string.byte(name,-1)==38
end else _g=function(place)
return string.sub(place,16+1)
end end else if _n<39 then _g=function(key,waiter,us,mark)
local listeners=_f(40)(key,waiter,us,mark)
if type(listeners)=='table' then
return false,false,listeners.err
elseif not _f(44)(waiter) then
return listeners>0,false
end
local noted=listeners>0 and redis.pcall('SET',_f(46)(key,waiter),"summoned",'NX','PX',"600000")
if noted then
return true,not noted.err
elseif listeners>0 and _f(41)(key,waiter) then
return true,true
end
local note=redis.pcall('GETRANGE',_f(46)(key,waiter),'0',"101")
if note=="summoned" and listeners>0 and rollCalled~=key then
_f(39)(key,_f(45)(waiter),us)
end
return note=="subscribing",note=="subscribing"
end else _g=function(key,silent,us)
rollCalled=key
for rank,waiter in ipairs(redis.call('ZRANGE',own .. "queue:" .. key,'0','-1')) do
local patience,suspect=_f(44)(waiter),_f(45)(waiter)==silent
if patience and waiter~=us and (suspect or rank<=1000) then
local ttl=suspect and _f(51)("600000" - patience+200) or "600000"
if redis.pcall('SET',_f(46)(key,waiter),"probed",'NX','PX',ttl) then
_f(40)(key,waiter,us,_f(36)(waiter) and '' or "?")
end
end
end
end end end end end else if _n<47 then if _n<43 then if _n<41 then _g=function(key,waiter,us,mark)
local message=mark .. waiter .. ' ' .. us .. ' ' .. key
return redis.pcall('PUBLISH',own .. "turn:" .. _f(45)(waiter),message)
end else if _n<42 then _g=function(key,waiter)
local patience=_f(44)(waiter)
local left=patience and redis.pcall('PTTL',_f(46)(key,waiter))
return type(left)=='number' and "600000" - left<=patience
end else _g=function(key,waiter)
if _f(44)(waiter) then
redis.pcall('DEL',_f(46)(key,waiter))
end
end end end else if _n<45 then if _n<44 then _g=function(key,waiter)
redis.pcall('SET',_f(46)(key,waiter),"subscribing",'PX',_f(51)(5 * _f(44)(waiter)))
end else _g=function(waiter)
return tonumber(string.match(waiter,"^[^.~]*~(%d+)") or '')
end end else if _n<46 then _g=function(waiter)
return string.match(waiter,"^[^/&]*")
end else _g=function(key,waiter)
return own .. "queue:" .. key .. waiter
end end end end else if _n<50 then if _n<48 then _g=function(first,last,token,place,from)
local replaced
for i=first,last do
local value=redis.pcall('GETRANGE',KEYS[i],'0',"101") or ''
if value~=token then
local left=redis.call('PTTL',KEYS[i])
local yields=value==from
if not (from or value.err) then
yields=left==(-2) or left>=0 and left<=200 and _f(33)(value,place)
end
if not yields then
return nil,i,value,left
end
replaced=replaced or {}
replaced[i]=value
end
end
return replaced
end else if _n<49 then _g=function(token,value)
local revoked=string.byte(value)==33
and (string.byte(token)==38 or string.sub(value,22+1)==string.sub(token,22+1))
return revoked and 4 or 0
end else _g=function(key,ttl)
if redis.call('PTTL',key)<tonumber(ttl) then
return _f(52)(redis.pcall('PEXPIRE',key,ttl))
end
end end end else if _n<52 then if _n<51 then _g=function(ttl,left)
return left>tonumber(ttl) and _f(51)(left) or ttl
end else _g=function(number)
return string.format('%.0f',number)
end end else if _n<53 then _g=function(result)
return type(result)=='table' and result.err or nil
end else _g=function(err)
return string.find(err,'WRONGTYPE',1,true)
end end end end end end end
_defined[_n]=_g
end
return _g
end
return _f(_n)
end
local redis,string,KEYS,ARGV=redis,string,KEYS,ARGV
local micros,votes,refusal,acquireRefusal,counters,guard,raised
local own
local replies,length
local at,stripe,first=2,2,1
if ARGV[1]~='0' then
at=4+ARGV[1]
do local __micros,__votes,__refusal,__acquireRefusal,__counters,__guard do local lastStripe,expected,lastSecond=at - 3,ARGV[at - 2],ARGV[at - 1]
local time=redis.pcall('TIME')
local micros=(time[1] or 0) * 1000000+(time[2] or 0)
local writeError
if micros==0 and expected=='' then
micros,writeError=_f(1)((lastSecond+1) * 1000)
end
local fields=redis.pcall('HMGET',KEYS[#KEYS],"marker",unpack(ARGV,2,lastStripe))
local marker,refusal=fields[1],fields.err
local counters={[ARGV[2]]=fields[2] or ''}
for i=3,lastStripe do
counters[ARGV[i]]=fields[i] or ''
end
if micros==0 then
refusal=writeError or "ERR TIME has failed in a script: " .. (time.err or 'it is 0')
elseif micros>=(lastSecond+1) * 1000000 then
refusal=(-1)
elseif expected=='' and marker and string.sub(marker,1,#"redlock/2 cleared")~="redlock/2 cleared" then
if string.find(marker," new=%x+$") and redis.call('HMGET',KEYS[#KEYS],"guard")[1]=="tentative" then
redis.call('DEL',KEYS[#KEYS])
else
refusal=marker
end
end
local guard=marker~=expected and (expected=='' and "off" or "on")
__micros,__votes,__refusal,__acquireRefusal,__counters,__guard=micros,expected=='' or marker==expected,refusal,refusal or writeError,counters,guard
end micros,votes,refusal,acquireRefusal,counters,guard=__micros,__votes,__refusal,__acquireRefusal,__counters,__guard end
end
local served
if ARGV[at]=="acquires" then
do local __served,__raised do local at,votes,refusal,counters=at,votes,acquireRefusal,counters
local call,ttl,served,raised=redis.pcall,ARGV[at+1],0,{}
for i=1,votes and not refusal and #KEYS - 1 or 0 do
local stripe,token,fence=ARGV[i+1],ARGV[at+2 * i+1],ARGV[at+2 * i+2]
local set=counters[stripe]<fence and fence~="0000000000000000" and call('SET',KEYS[i],token,'NX','PX',ttl)
if not set or set.err then
break
end
counters[stripe],raised[2 * i - 1],raised[2 * i],served=fence,stripe,fence,i
end
__served,__raised=served,served>0 and raised or nil
end served,raised=__served,__raised end
elseif ARGV[at]=="unlocks" then
do local __served do local at=at
local call,queue,served=redis.pcall,string.sub(KEYS[#KEYS],1,-#"node" - 1) .. "queue:",0
local values,noQueues={},false
if _f(2)('MGET',KEYS[1]) and _f(2)('EXISTS',queue .. KEYS[1]) then
local queues={}
for i=1,#KEYS - 1 do
queues[i]=queue .. KEYS[i]
end
values,noQueues=call('MGET',unpack(KEYS,1,#queues)),call('EXISTS',unpack(queues))==0
end
for i=1,#KEYS - 1 do
local value=values[i] or call('GETRANGE',KEYS[i],'0',"101")
if value~=ARGV[at+i] or not noQueues and call('PTTL',queue .. KEYS[i])~=(-2) then
break
end
served=i
end
__served=served>0 and type(call('DEL',unpack(KEYS,1,served)))=='number' and served or 0
end served=__served end
end
if served then
local rest=#ARGV+1
if served<#KEYS - 1 then
_f(3)(at,served)
length,replies=served+1,_f(4)(micros,served)
end
at,stripe,first=rest,stripe+served,first+served
end
while ARGV[at] do
local op,more=ARGV[at],0
if op=="keys" then
op,more=ARGV[at+2],ARGV[at+1] - 1
at=at+2
end
local last,firstStripe,reply,fence=first+more,stripe,nil,nil
if op=="acquire" or op=="follow" or op=="adopt" or op=="handoff" then
do local __fence do local counters,firstStripe,lastStripe,fence=counters,stripe,stripe+more,ARGV[at+3]
local highest=counters[ARGV[firstStripe]]
for i=firstStripe+1,lastStripe do
if counters[ARGV[i]]>highest then
highest=counters[ARGV[i]]
end
end
if highest>=fence then
local number=#highest==16 and tonumber(highest)
fence=number and number<9000000000000000 and string.format("%016.0f",number+1)
elseif fence=="0000000000000000" then
fence=string.format("%016.0f",1)
end
__fence=fence
end fence=__fence end
do local __reply,__fence do local op,at,first,last,micros,votes,refusal,fence=op,at,first,last,micros,votes,acquireRefusal,fence
local token,ttl,proposal,place=ARGV[at+1],ARGV[at+2],ARGV[at+3],ARGV[at+4]
local standing=string.byte(place)
if standing and standing>57 then
place=string.sub(place,2)
else
standing=nil
end
if refusal or not votes then
refusal=refusal or (-2)
elseif not fence then
refusal=(-3)
elseif op=="follow" then
refusal=_f(18)(first,last,token,ttl,ARGV[at+4])
elseif op~="acquire" then
refusal=_f(12)(op,first,last,token,ttl,ARGV[at+4])
elseif string.byte(token)==38 then
refusal=_f(20)(first,token,ttl,place,standing,micros)
else
local hasQueue=standing and redis.pcall('PTTL',string.sub(KEYS[#KEYS],1,-#"node" - 1) .. "queue:" .. KEYS[first])~=(-2)
local set=first==last and not hasQueue and redis.pcall('SET',KEYS[first],token,'NX','PX',ttl)
if set then
refusal=set.err
else
refusal=_f(5)(first,last,token,ttl,place,standing)
end
end
__reply,__fence=refusal or (fence==proposal and 1 or tonumber(fence)),not refusal and fence
end reply,fence=__reply,__fence end
at,stripe=at+5,stripe+more+1
elseif op=="unlock" or op=="release" then
own=own or string.sub(KEYS[#KEYS],1,-#"node" - 1)
do local __reply do local op,at,first,last,own=op,at,first,last,own
local token,action,verb,place,passes=ARGV[at+1],ARGV[at+2],nil,"",nil
if action~='' then
verb,place=string.sub(action,1,1),string.sub(action,2)
if verb=="^" then
passes=place
verb,place=nil,""
end
end
local reply,loss=0,nil
for i=first,last do
local key,outcome=KEYS[i],nil
local value=redis.pcall('GETRANGE',key,'0',"101") or ''
local ours=value==token and token~='' and token~="&readers"
local passed=passes and ours and string.sub(passes,i - first+1,i - first+1)=='1'
local queue=ours and not (verb or passed) and redis.pcall('ZRANGE',own .. "queue:" .. key,'0','0')
if passed then
outcome=_f(19)(key,string.sub(passes,last - first+2))
elseif queue and not (queue[1] or queue.err) then
local deleted=redis.pcall('DEL',key)
outcome=deleted~=1 and _f(52)(deleted) or 0
else
local lost
outcome,lost=_f(11)(key,value,ours,token,verb,place)
if lost and loss~=4 then
loss=lost
end
end
if outcome==(-1) then
reply=(-1)
elseif outcome~=0 then
reply,loss=outcome,nil
break
end
end
if loss and op=="unlock" then
reply={reply,loss,redis.pcall('HMGET',KEYS[#KEYS],"marker")[1] or ''}
end
__reply=reply
end reply=__reply end
at=at+3
elseif op=="renew" or op=="prolong" or op=="lengthen" or op=="hold" or op=="shorten" then
do local __reply,__fence do local op,at,first,last,micros,votes,refusal=op,at,first,last,micros,votes,refusal
local token,ttl,fence,refilled=ARGV[at+1],ARGV[at+2],ARGV[at+3],false
if op=="shorten" and not refusal then
op,refusal=_f(7)(token,ARGV[at+4],micros)
end
if not refusal then
if op=="prolong" then
refusal=_f(13)(first,last,token,ttl,votes)
elseif string.byte(token)==38 then
refusal,refilled=_f(21)(first,token,ttl,votes,micros,op=="lengthen")
if op=="hold" and not refusal then
_f(9)(KEYS[first],micros)
end
else
if op=="lengthen" then
ttl=_f(50)(ttl,redis.call('PTTL',KEYS[first]))
end
refusal,refilled=_f(8)(first,last,token,ttl,votes)
end
end
if op=="hold" and not refusal then
for i=first,last do
_f(31)(KEYS[i],redis.call('PTTL',KEYS[i]))
end
end
local vote=refilled and 2 or 1
__reply,__fence=refusal or (votes and vote or 3),not refusal and fence
end reply,fence=__reply,__fence end
at,stripe=at+(op=="shorten" and 5 or 4),stripe+more+1
elseif op=="peek" then
do local __reply do local first,last=first,last
local replies={}
for i=first,last do
local ms=redis.call('PTTL',KEYS[i])
local value=ms>=0 and ms<=200 and redis.pcall('GETRANGE',KEYS[i],'0',"101")
local isOffer=value and not value.err and string.find(value,"^%d%d%d%d%d%d%d%d%d%d%d%d%d%d%d%d@")
replies[#replies+1]=isOffer and {ms,value} or ms
end
__reply=replies
end reply=__reply end
at=at+1
else
return {err='ERR unknown operation'}
end
if fence then
do local __raised do local counters,raised,firstStripe,lastStripe,fence=counters,raised,firstStripe,stripe - 1,fence
for i=firstStripe,lastStripe do
local stripe=ARGV[i]
if counters[stripe]<fence then
counters[stripe]=fence
if raised then
local n=#raised
raised[n+1]=stripe
raised[n+2]=fence
else
raised={stripe,fence}
end
end
end
__raised=raised
end raised=__raised end
end
if replies then
length=length+1
replies[length]=reply
elseif ARGV[at] or reply~=(micros and 1 or 0) then
replies,length={micros or 0,reply},2
end
first=last+1
end
if raised then
do local __replies do local raised,guard,micros,replies,count=raised,guard,micros,replies,served or 1
if guard then
local n=#raised
raised[n+1]="guard"
raised[n+2]=guard
end
local done=redis.pcall('HSET',KEYS[#KEYS],unpack(raised))
if type(done)=='table' then
replies=replies or _f(4)(micros,count)
for i=2,#replies do
if type(replies[i])=='number' and replies[i]>=1 then
replies[i]=done.err
end
end
end
__replies=replies
end replies=__replies end
end
return replies or micros or 0