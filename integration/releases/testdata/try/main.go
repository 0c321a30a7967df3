// Try calls TryLock for each line of its input, and prints "won", "held" or the error. It keeps its
// locks until the input ends.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/redlock/redlock"
)

func main() {
	pool, err := redlock.Open(strings.Split(os.Getenv("REDLOCK_NODES"), ","), redlock.WithLogger(nil))
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		switch _, err := pool.TryLock(context.Background(), lines.Text()); {
		case err == nil:
			fmt.Println("won")
		case errors.Is(err, redlock.ErrHeld):
			fmt.Println("held")
		default:
			fmt.Println(err)
		}
	}
}
