package drill

import (
	"os"
	"strings"
	"testing"

	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/stretchr/testify/require"
)

func summarize(t *testing.T, command, output string) string {
	f, err := os.Open(clitest.TempFile(t, output))
	require.NoError(t, err)
	defer f.Close()
	summary := summarizeOutput(command, f, func(text string) string { return text })
	return strings.Trim(strings.TrimPrefix(summary, outputIntro), `"`)
}

func TestACommandsOutputHasNoPassword(t *testing.T) {
	t.Setenv("REDISCLI_AUTH", "fromCliEnv")
	t.Setenv("ADMIN", "from a variable")
	t.Setenv("OTHER_URL", "redis://admin:fromEnvURL@host")
	for name, c := range map[string]struct{ command, secret string }{
		"-a":               {command: "redis-cli -a s3cret -h x", secret: "s3cret"},
		"quotes":           {command: `redis-cli --pass 's3 c"ret' -h x`, secret: `s3 c"ret`},
		"two lines":        {command: "$CLI -h x \\\n-a s3cret", secret: "s3cret"},
		"inside ssh":       {command: `ssh x "redis-cli -a s3cret; true"`, secret: "s3cret"},
		"an equals sign":   {command: "cloud failover --auth-token=s3cret", secret: "s3cret"},
		"a URL":            {command: "redis-cli -u redis://admin:s3%40cret@x", secret: "s3@cret"},
		"an assignment":    {command: "REDISCLI_AUTH=s3cret redis-cli", secret: "s3cret"},
		"sshpass":          {command: "sshpass -p s3cret ssh x", secret: "s3cret"},
		"curl":             {command: "curl -u admin:s3cret x", secret: "s3cret"},
		"a header":         {command: `curl -H "Authorization: Bearer s3cret" x`, secret: "s3cret"},
		"a setting":        {command: "redis-cli config set masterauth s3cret", secret: "s3cret"},
		"JSON":             {command: `curl -d '{"password":"s3cret"}' x`, secret: "s3cret"},
		"the environment":  {command: "redis-cli", secret: "fromCliEnv"},
		"any variable":     {command: `redis-cli -a "$ADMIN"`, secret: "from a variable"},
		"a variable's URL": {command: "./failover.sh", secret: "fromEnvURL"},
	} {
		require.Equal(t, "ERR '***' is wrong", summarize(t, c.command, "ERR '"+c.secret+"' is wrong"), name)
	}
	require.Equal(t, "+ login ... | NOAUTH", summarize(t, "./failover.sh", "+ login s3cret\nNOAUTH"), "a script's trace")
	require.Equal(t, "password: ***", summarize(t, "./failover.sh", "password: s3cret"))
	require.Equal(t, "> X-Vault-Token: ***", summarize(t, "./failover.sh", "> X-Vault-Token: s3cret\r"))
	require.NotContains(t, summarize(t, "redis-cli -a s3cret-value", "s3cret-value"+strings.Repeat(".", 1994)), "value", "at the cut")
}

func TestACommandsOutputKeepsWhatIsNoPassword(t *testing.T) {
	t.Setenv("DOCKER_HOST", "ssh://deploy@db1")
	t.Setenv("USE_AUTH", "1")
	const command = "ssh -p 22 10.0.0.1 redis-cli -u redis://10.0.0.1 ping; docker start -a redis-1; docker exec -u redis:redis x"
	for _, output := range []string{
		"user deploy: no such container redis-1",
		"Could not connect to redis://10.0.0.1",
		"sudo: a password is required",
		"ERR AUTH <password> called without any password configured for the default user.",
		"Basic authentication is not supported",
		"sh: 1: sshpass: not found",
		"cat: /run/secrets/redis_password: Permission denied",
		"failed to refresh token: connection refused",
		"ssh: connect to host 10.0.0.1 port 22: Connection refused",
		"NOAUTH Authentication required.",
		"AUTH failed: WRONGPASS invalid username-password pair or user is disabled.",
		"Warning: Using a password with '-a' or '-u' option on the command line interface may not be safe.",
	} {
		require.Equal(t, output, summarize(t, command, output))
	}
	require.Equal(t, "nothing", summarize(t, command, " \n"))
}
