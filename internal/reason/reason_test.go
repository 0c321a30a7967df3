package reason

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

// Redis 6.0 says these, and later versions the same without a position, or with one at the end.
func TestTheTextOfAServerBeginsWithItsError(t *testing.T) {
	for said, want := range map[string]string{
		"OOM command not allowed": "OOM command not allowed",
		"WRONGTYPE Operation against a key script: 5af, on @user_script:1.":                                        "WRONGTYPE Operation against a key script: 5af, on @user_script:1.",
		"@user_script: 22: -OOM command not allowed\r\n":                                                           "OOM command not allowed",
		"@user_script: 1: The user executing the script can't run this":                                            "The user executing the script can't run this",
		"ERR Error running script (call to f_0649fe): @user_script:22: @user_script: 22: -OOM command not allowed": "OOM command not allowed",
		"ERR Error running script (call to f_0649fe): @user_script:1: WRONGTYPE Operation against a key":           "WRONGTYPE Operation against a key",
	} {
		require.EqualError(t, ServerText(said), want)
	}
}

// Redis 8 and Valkey name the user in a refusal, which Redis 7.0 does not.
func TestAReplyWithoutSecretsIsStillAReply(t *testing.T) {
	require.Equal(t, Server("NOPERM User *** has no permissions"), WithoutSecrets(Server("NOPERM User app has no permissions"), "app"))
	require.Equal(t, Text("no token for ***"), WithoutSecrets(errors.New("no token for app"), "app"))
}

func TestOnlyWholeWordsAreHidden(t *testing.T) {
	for _, c := range []struct{ text, user, password, want string }{
		{"invalid username-password pair or user is disabled", "u", "pass", "invalid username-password pair or user is disabled"},
		{"user u may not: 'u' 'pw'", "u", "pw", "user *** may not: '***' '***'"},
		{"redis-cli -along-secret", "", "long-secret", "redis-cli -a***"},
		{"x!pw!y", "", "!pw!", "x***y"},
		{"said joe-secret", "joe", "joe-secret", "said ***"},
	} {
		require.EqualError(t, WithoutSecrets(Text(c.text), c.user, c.password), c.want)
	}
}
