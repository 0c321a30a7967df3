package protocol

import (
	"cmp"
	"context"

	"github.com/redis/go-redis/v9"
)

// GuardUse is whether a server's clients have a restart guard. A missing marker does not tell:
// clients without a guard write none, and that of the others may have been deleted.
type GuardUse string

// The values of GuardField, and the replies of GuardScript.
const (
	GuardUnknown GuardUse = ""
	GuardOn      GuardUse = "on"
	GuardOff     GuardUse = "off"

	// GuardTentative goes with the nonce that a pool that names no guard has written on an empty
	// server. That server may belong to clients without a guard, and have lost their traces. So
	// until the wait is over, the first of them removes the nonce.
	GuardTentative GuardUse = "tentative"
)

// ReadGuardField returns a command that reads only GuardField.
func ReadGuardField(key string) *redis.StringCmd { return readField(key, GuardField) }

// ReadGuardUse returns the commands that load GuardScript, and call it for the hash with this key.
func ReadGuardUse(key string) []redis.Cmder {
	return []redis.Cmder{GuardScript().Load(), redis.NewStringCmd(context.Background(), "evalsha", GuardScript().Digest, 1, key)}
}

// ParseGuardUse finds the answer to ReadGuardUse among the replies. It returns GuardUnknown if
// there is none.
func ParseGuardUse(replies []redis.Cmder) (GuardUse, error) {
	for i, reply := range replies {
		if reply.Name() == "evalsha" && reply.Args()[1] == GuardScript().Digest {
			if IsNoScript(reply.Err()) { // the upload's error says why, such as a full memory
				return GuardUnknown, cmp.Or(replies[i-1].Err(), reply.Err())
			}
			return GuardUse(reply.(*redis.StringCmd).Val()), reply.Err()
		}
	}
	return GuardUnknown, nil
}
