package reason

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/redlock/redlock/internal/lazy"
)

// Interruption is how surely an error shows that a request was left without its answer, and so may
// still take effect.
type Interruption uint8

const (
	NotInterrupted Interruption = iota
	// Suspected says that the error's text shows it, or a type that also has other meanings. A
	// service's customer can cause such an error, for example with a name that the text quotes.
	Suspected
	// Certain says that the error's type is that of a cancellation, a timeout or a broken
	// connection.
	Certain
)

// InterruptionOf returns what err shows.
func InterruptionOf(err error) Interruption {
	var timeout interface{ Timeout() bool }
	socket, _ := errors.AsType[*net.OpError](err)
	// If a ctx with a cause of its own ends a request, net/http wraps only that cause.
	request, _ := errors.AsType[*url.Error](err)
	calls, _ := Split(err, isEndedRPC)
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded), calls != nil,
		errors.As(err, &timeout) && timeout.Timeout(),
		socket != nil && slices.Contains([]string{"read", "readfrom", "write", "writeto"}, socket.Op):
		return Certain
	case request != nil && request.Op != "parse", errors.Is(err, io.EOF), InterruptionPhrase(err) != "":
		return Suspected
	}
	return NotInterrupted
}

// isEndedRPC reports whether err itself is a cancellation or a timeout of gRPC, which matches no
// error of package context. Like IsDial, it knows the type by name, so that no service has to link
// the driver.
func isEndedRPC(err error) bool {
	return fmt.Sprintf("%T", err) == "*status.Error" && endedRPC().MatchString(fmt.Sprint(err))
}

var endedRPC = lazy.Regexp(`^rpc error: code = (Canceled|DeadlineExceeded) `)

// IsDial reports whether err itself is the failure to connect, after which nothing was sent. pgx
// drops the error of package net if that is a timeout.
func IsDial(err error) bool {
	if request, ok := err.(*url.Error); ok { // its URL may have a word such as "timeout"
		err = request.Err
	}
	socket, _ := err.(*net.OpError)
	return socket != nil && socket.Op == "dial" || fmt.Sprintf("%T", err) == "*pgconn.ConnectError"
}

// driverPhrases are what drivers, and formatting with %v, leave of an interruption. The list is
// generous, because a missed interruption can lose an update.
var driverPhrases = []string{
	"context canceled", "code = canceled", "request canceled",
	"context deadline exceeded", "deadline exceeded", "deadlineexceeded", "deadline_exceeded",
	"i/o timeout", "timeout awaiting", "connection timed out",
	"invalid connection", "bad connection", "closed network connection", "lost connection",
	"connection lost", "connection reset", "connection closed", "conn closed", "forcibly closed",
	"broken pipe", "unexpected eof", ": eof", "transport is closing", "server sent goaway",
	"signal: killed", "signal: terminated", "signal: interrupt", // exec.CommandContext
}

// commonPhrases are those that people also write when they wrap an error.
var commonPhrases = []string{"timeout", "timed out", "timed_out", "timedout", "time limit"}

// dialTimeout matches a whole error of package net, so that no other timeout is taken for a dial's.
var dialTimeout = lazy.Regexp(`dial (tcp|unix)[46]?( \S+)?: (lookup \S+( on \S+)?: (read udp \S+: )?)?(i/o timeout|connect: connection timed out)`)

// InterruptionPhrase returns the phrase of err's text that shows an interruption; "" if none does.
func InterruptionPhrase(err error) string {
	text := dialTimeout().ReplaceAllString(strings.ToLower(fmt.Sprint(err)), "")
	for _, phrase := range slices.Concat(driverPhrases, commonPhrases) {
		if strings.Contains(text, phrase) {
			return phrase
		}
	}
	return ""
}

// QuotesDriver reports whether err's text shows an interruption in the words of a driver.
func QuotesDriver(err error) bool { return slices.Contains(driverPhrases, InterruptionPhrase(err)) }
