package protocol

import (
	"crypto/fips140"
	"crypto/sha1"
	"embed"
	"encoding/hex"
	"io/fs"
	"regexp"
	"strings"
)

// Script is a Lua script as SCRIPT LOAD takes it, and the digest by which EVALSHA calls it.
type Script struct{ Source, Digest string }

// The scripts. The header of each file has its keys, arguments and replies.
var (
	LockScript   = assemble("lock.lua")
	MarkScript   = assemble("mark.lua")
	RevokeScript = assemble("revoke.lua")
)

//go:embed *.lua
var luaFiles embed.FS

// assemble removes lines that are comments, other than the first one, which names the script. A server that wants a password closes a
// connection without one that sends it more than 16 KiB at once. Then we would never learn that it wants a password.
func assemble(file string) Script {
	name, code, _ := strings.Cut(strings.Replace(readLua(file), "-- include queue.lua\n", readLua("queue.lua"), 1), "\n")
	source := name + "\n" + regexp.MustCompile(`(?m)^ *--.*\n`).ReplaceAllString(code, "")
	var sum [sha1.Size]byte
	fips140.WithoutEnforcement(func() { sum = sha1.Sum([]byte(source)) }) // Redis names scripts so: it protects nothing
	return Script{source, hex.EncodeToString(sum[:])}
}

func readLua(file string) string {
	text, err := fs.ReadFile(luaFiles, file)
	if err != nil {
		panic(err)
	}
	return string(text)
}
