// Package toy is what the runner's own tests mutate.
package toy

import (
	"embed"
	"runtime"
	"time"
)

//go:embed *.lua
var scripts embed.FS

const pause = 0

func sum(_ string, numbers ...int) (total int) {
	time.Sleep(pause)
	for _, n := range numbers {
		total += n
	}
	return
}

func caller() string {
	_, file, _, _ := runtime.Caller(1)
	return file
}
