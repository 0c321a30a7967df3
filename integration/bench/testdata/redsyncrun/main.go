// Redsyncrun is the least program that runs a command under a lock of redsync:
//
//	redsyncrun URL,URL,... KEY COMMAND
package main

import (
	"log"
	"os"
	"os/exec"
	"strings"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

func main() {
	var pools []redsyncredis.Pool
	for url := range strings.SplitSeq(os.Args[1], ",") {
		options, err := redis.ParseURL(url)
		check(err)
		pools = append(pools, goredis.NewPool(redis.NewClient(options)))
	}
	mutex := redsync.New(pools...).NewMutex(os.Args[2])
	check(mutex.Lock())
	check(exec.Command(os.Args[3]).Run())
	_, err := mutex.Unlock()
	check(err)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
