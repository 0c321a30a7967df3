// Queue starts a fair MultiLock for the resources in each line of its input. Each call prints the
// time at which it has its lock, and keeps that for 300 ms.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/redlock/redlock"
)

func main() {
	pool, err := redlock.Open(strings.Split(os.Getenv("REDLOCK_NODES"), ","), redlock.WithLogger(nil))
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		go transfer(pool, strings.Fields(lines.Text()))
	}
}

func transfer(pool *redlock.Pool, resources []string) {
	l, err := pool.MultiLock(context.Background(), resources, redlock.WithFair())
	if err != nil {
		log.Fatal(err)
	}
	defer l.Unlock(context.Background())
	fmt.Println(time.Now().UnixMilli())
	time.Sleep(300 * time.Millisecond)
}
