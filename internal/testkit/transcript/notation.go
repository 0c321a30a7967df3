package transcript

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const epoch = "179756467800000" // T1 is this and 1

var (
	word   = regexp.MustCompile(`"[^"]*"|\S+`)
	short  = regexp.MustCompile(`#\d+|\bT\d`)
	padded = regexp.MustCompile(`^0\d{15}$`)
)

// words splits a line at spaces outside quotes, and writes fences and times in full.
func words(line string) []string {
	all := word.FindAllString(short.ReplaceAllStringFunc(line, func(s string) string {
		if s[0] == 'T' {
			return epoch + s[1:]
		}
		return fmt.Sprintf("%016s", s[1:])
	}), -1)
	for i := range all {
		all[i] = strings.Trim(all[i], `"`)
	}
	return all
}

// formatText is the reverse of words, for one of them.
func formatText(text string) string {
	switch {
	case strings.HasPrefix(text, "WRONGTYPE"): // the rest depends on the server's version
		return "WRONGTYPE"
	case padded.MatchString(text):
		return "#" + strings.TrimLeft(text, "0")
	case text == "" || strings.Contains(text, " "):
		return strconv.Quote(text)
	}
	return strings.Replace(text, epoch, "T", 1)
}

func formatDuration(d time.Duration) string {
	return fmt.Sprintf("%gs", float64(d.Milliseconds())/1000)
}

var (
	ofAcquire = map[int64]string{-3: " damaged", -2: " no vote", -1: " late", 1: " granted"}
	ofRenew   = map[int64]string{-2: " no vote", -1: " late", 0: " not ours", 1: " ours", 2: " refilled", 3: " ours, no vote", 4: " revoked"}
	ofRelease = map[int64]string{-1: " no queues", 0: " released"}
	meanings  = map[string]map[int64]string{
		"acquire": ofAcquire, "adopt": ofAcquire, "handoff": ofAcquire, "follow": ofAcquire, "renew": ofRenew, "prolong": ofRenew, "lengthen": ofRenew, "hold": ofRenew,
		"shorten": ofRenew,
		"release": ofRelease, "unlock": ofRelease,
	}
)

// formatReply returns a reply with the meaning of its number, and with milliseconds as durations.
func formatReply(op string, reply any) string {
	switch reply := reply.(type) {
	case int64:
		if op == "revoke" && reply > 0 {
			return formatDuration(time.Duration(reply) * time.Millisecond)
		}
		return fmt.Sprint(reply) + meanings[op][reply]
	case []any:
		parts := make([]string, len(reply))
		for i, part := range reply {
			parts[i] = formatReply("", part)
			if _, isOffer := part.([]any); isOffer && op == "peek" {
				parts[i] = formatReply(op, part)
			}
			if ms, _ := part.(int64); ms > 0 && (op == "peek" || op != "unlock" && i == 1) {
				parts[i] = formatDuration(time.Duration(ms) * time.Millisecond)
			}
		}
		return fmt.Sprint(parts)
	}
	return formatText(fmt.Sprint(reply))
}
