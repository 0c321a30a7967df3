package reason

import "github.com/redlock/redlock/internal/lazy"

var (
	// urlSyntax is an error of package url. It quotes the URL, and then the part at fault, which
	// may be a piece of the password.
	urlSyntax = lazy.Regexp(`(?s)\bparse ".*`)
	urlLogin  = lazy.Regexp(`://\S*@`)
	urlQuery  = lazy.Regexp(`\?[^\s"]*=[^\s"]*`) // a signed one is an IAM token
)

// OfCallback makes the failure of a user's function that handles credentials safe to show. It hides
// these secrets, and those of any URL.
func OfCallback(failure string, secrets ...string) Text {
	failure = urlSyntax().ReplaceAllString(Hide(failure, secrets...), "a URL does not parse")
	failure = urlLogin().ReplaceAllString(failure, "://***@")
	return Text(urlQuery().ReplaceAllString(failure, "?***"))
}
