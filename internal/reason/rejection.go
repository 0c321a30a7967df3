package reason

import (
	"errors"

	"github.com/redlock/redlock/internal/lazy"
)

// Rejected is the reason of a connection that has failed over a login or over TLS, if no error code
// of a server shows that.
type Rejected string

// Error is the text.
func (r Rejected) Error() string { return string(r) }

// rejectionCode matches the error codes with which a server refuses a client.
var rejectionCode = lazy.Regexp(`^(NOAUTH|WRONGPASS|NOPERM|DENIED)\b`)

// IsRejection returns whether a connection has failed over a login or over TLS. Unlike other
// outages, that lasts until somebody changes a password, a certificate or a setting.
func IsRejection(err error) bool {
	return err != nil && (errors.As(err, new(Rejected)) || rejectionCode().MatchString(err.Error()) || ExplainTLS(err) != nil)
}

// Because returns text as a reason that is a rejection if its cause is one.
func Because(cause error, text Text) error {
	if IsRejection(cause) {
		return Rejected(text)
	}
	return text
}
