package voters

import (
	"context"

	"github.com/redis/go-redis/v9"
)

// clockTries is how often a node's clock is read in a row while an inquiry has no final answer from it.
const clockTries = 3

// readClock reads a server's time. The Sample is empty if the server refuses. ok is false if the connection broke.
func readClock(c Conn, cfg *config) (_ ClockSample, ok bool) {
	now, asked := redis.NewTimeCmd(context.Background(), "time"), cfg.Now()
	if ok = c.Exchange(now); !ok || now.Err() != nil {
		return ClockSample{}, ok
	}
	return ClockSample{Micros: now.Val().UnixMicro(), Asked: asked, Heard: cfg.Now()}, true
}
