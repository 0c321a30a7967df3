//go:build !linux

package redlocktest

import (
	"fmt"
	"net"
)

// reserve finds a free port of 127.0.0.1. This system cannot keep it: while a node is down, another
// program may get its port, and then Restart fails.
func reserve() (addr string, release func(), err error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, fmt.Errorf("redlocktest: reserving a port: %w", err)
	}
	addr = ln.Addr().String()
	if err := ln.Close(); err != nil {
		return "", nil, fmt.Errorf("redlocktest: reserving a port: %w", err)
	}
	return addr, func() {}, nil
}
