package timing

import "strings"

// IsExpiry returns whether a message of the library or the command tells of a lock that was not renewed in time. A busy machine can cause that
// kind of loss, and no other.
func IsExpiry(message string) bool {
	return strings.Contains(message, "no majority renewed it by its deadline") || strings.Contains(message, "its lock was about to expire")
}
