package nodelist

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/redlock/redlock/internal/target"
	"github.com/stretchr/testify/require"
)

// misplacements have a password, PW, in the places where other tools keep one.
var misplacements = []string{
	// Environment files, without and with our setting.
	"REDIS_HOST=127.0.0.1\nREDIS_PASS=PW", "REDIS_AUTH=PW", "h:6379\nexport secret='PW'", "redis.pass = PW",
	"REDIS_URL=redis://:PW@h:6379", "h:6379,i:6379,AUTH=\"PW\"",
	"REDLOCK_NODES=h:6379\nREDIS_PASS=PW", "redis.pass=PW\nREDLOCK_NODES=h:6379", "REDLOCK_NODES=h:6379\nmy-pass = PW",
	"REDLOCK_NODES=h:6379\nRedis:Pass=PW", "REDLOCK_NODES=h:6379\nS3:Key=PW",
	"REDLOCK_NODES=h:6379\ndeclare -x P=\"PW\"", "REDLOCK_NODES=h:6379\nP: PW",
	"REDLOCK_NODES=h:6379\nKEY=\"first\nPW\"", "REDLOCK_NODES=h:6379\nP=\\\nPW", "REDLOCK_NODES=h:6379 P=PW",
	"host: h\npassword: PW", "redis.pass: PW", "- name: REDIS_PASS\n  value: PW",

	// Command lines.
	"redis-cli -h h -a PW", "redis-cli –h h –a PW",
	"redis-cli -a 'PW' -h h --tls", "valkey-cli --user u --pass PW", "redis-cli -u redis://:PW@h",
	"redis-cli \\\n -h h \\\n -a PW", "REDISCLI_AUTH=PW redis-cli", `["redis-cli", "-a", "PW"]`,

	// The URLs of other clients, whose passwords are often not encoded.
	"redis://:PW@h:6379", "rediss://u:PW@h/0", "redis://PW@h:6379", "redis://PW@h", "redis://h?db=1&password=PW",
	"redis://h&auth=PW", "redis://PW@/run/redis.sock", "unix://PW@/run/redis.sock", "unix:///run/redis.sock?password=PW",
	"unix:///run/redis.sock&password=PW", "redis:?host[h]&auth=PW", "redis:PW@?host[h:26379]&redis_sentinel=m",
	"redis-sentinel://PW@h:26379,i:26379/0#m", "sentinel://:PW@h:26379;sentinel://:PW@i:26379",
	"redis+sentinel://h?master_name=m&password=PW", "redis+sentinel://h?master_name=m?auth=PW",
	"redis+cluster://h?addr=PW@i:6379", "h:6380,password=PW,ssl=True", "h,user=u,password=PW",
}

// randomPassword returns words that occur in no message, with any punctuation between them.
//
// No password has both a separator and a colon, because a list cannot tell :a@b,c:d@h from two
// nodes.
func randomPassword(r *rand.Rand) (password string, words []string) {
	marks := []string{`!#$%&*+-./:=?@^_~|<>(){}[]`, `!#$%&*+-./=?@^_~|<>(){}[],;`}[r.IntN(2)]
	for i := range 1 + r.IntN(4) {
		if i > 0 {
			password += string(marks[r.IntN(len(marks))])
		}
		words = append(words, fmt.Sprintf("zq%x", r.Uint32()))
		password += words[i]
	}
	if r.IntN(4) == 0 {
		password += "=" // as in base64
	}
	return password, words
}

// exposed returns all that a list leads to: errors, warnings, and the names and addresses of its
// nodes. It dials nothing.
func exposed(urls []string) string {
	nodes, warnings, err := target.ParseURLs(urls)
	text := fmt.Sprint(err, warnings)
	for _, n := range nodes {
		text += fmt.Sprint(n.Addrs())
	}
	targets, err := target.FromURLs(nodes, "lock:", 0)
	return text + fmt.Sprint(err, target.Names(targets))
}

// exposedByCommand is exposed for the command, which splits a text and adds schemes.
func exposedByCommand(entries []Entry, err error) string {
	return fmt.Sprint(err) + exposed(withSchemes(entries))
}

func withSchemes(entries []Entry) (urls []string) {
	for _, e := range entries {
		urls = append(urls, target.WithScheme(e.Text))
	}
	return urls
}

func TestNoPasswordIsShownOrBecomesAHost(t *testing.T) {
	for i, form := range misplacements {
		t.Run(form, func(t *testing.T) {
			r := rand.New(rand.NewPCG(1, uint64(i)))
			for range 200 {
				password, words := randomPassword(r)
				text := strings.ReplaceAll(form, "PW", password)
				for reader, got := range map[string]string{
					"a variable": exposedByCommand(Split(text)),
					"a file":     exposedByCommand(SplitFile([]byte(text))),
					"Open":       exposed([]string{text}),
				} {
					for _, word := range words {
						require.NotContains(t, strings.ToLower(got), word, "%s has read %q", reader, text)
					}
				}
			}
		})
	}
}

func TestWhatIsNoListOfNodesIsRefusedWithTheFormOfAURL(t *testing.T) {
	for text, cause := range map[string]string{
		"REDIS_HOST=127.0.0.1\nREDIS_PASS=hunter2": "a setting",
		"a:1,b:1,c:1\nREDIS_AUTH=hunter2":          "a setting",
		"a:6380,password=hunter2,ssl=True":         "a setting",
		"redis-cli -h a -a hunter2":                "a command line",
		"redis-cli -h a -p 6379 --pass hunter2":    "a command line",
	} {
		_, inValue := Split(text)
		_, inFile := SplitFile([]byte(text))
		_, _, inOpen := target.ParseURLs(strings.Split(text, "\n")[strings.Count(text, "\n"):])
		for _, err := range []error{inValue, inFile, inOpen} {
			require.ErrorContains(t, err, cause, text)
			require.ErrorContains(t, err, "redis://:password@host:port", text)
		}
	}
}

func TestNodesOnTheLinesAfterOurSettingStay(t *testing.T) {
	for _, node := range []string{"b", "redis_b", "REDIS2", "u:p=@b", "b?db=1", "b:1", "[::1]", ":p=@b", "u:p=@b:1", "redis://b"} {
		requireSameInLayout(t, []string{"a:1", node, "c:1"}, "REDLOCK_NODES=A # x=1\nB # it's new\nC\nX=1")
	}
	requireSameInLayout(t, []string{"ALPHA", "BETA", "GAMMA"}, "REDLOCK_NODES=A\nB\nC")
}

func TestOtherSettingsOfAnEnvironmentFileAreIgnored(t *testing.T) {
	for _, other := range []string{
		"search.mode=single", "my-flag = on", "Redis:Url=redis://:p@x:1", "Redis:Main=x:1,password=p@q", "pools[0]=x:1",
		"declare -x A=\"x:1\"", "readonly A=1", "A: x:1", "A=\"\nx:1\ny:1\n\"", "A=x:1,\\\ny:1", "A=it's", "A=1\nPASSED_ON",
		"PASSED_ON", "http_proxy", "; it's a comment", "set +a", "export REDLOCK_NODES", "JWT:Secret=a@b", "db:pass=a@b",
		"Db:Pass=@b", "ConnectionStrings:Redis=u:p@x:6379", `A="x #y"`,
		"ARGS=-h x -a p", "# a=b",
	} {
		for _, layout := range []string{"REDLOCK_NODES=A,B,C\n%s\n", "%s\nREDLOCK_NODES=A,B,C", "%[1]s\nREDLOCK_NODES='A\nB\nC'\n%[1]s"} {
			nodes := []string{"a:1", "redis://c?db=1", "u:p=@b:1"}
			list := strings.NewReplacer("A,B,C", strings.Join(nodes, ","), "A\nB\nC", strings.Join(nodes, "\n")).Replace(layout)
			text := fmt.Sprintf(list, other)
			for _, read := range listReaders {
				got, err := read(text)
				require.NoError(t, err, text)
				require.Equal(t, nodes, texts(got), text)
			}
		}
	}
}
