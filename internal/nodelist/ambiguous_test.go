package nodelist

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestANumberIsNoHostInAnyLayout(t *testing.T) {
	for _, layout := range layouts {
		text := strings.NewReplacer("REDLOCK_NODES", "REDLOCK_NODES", "DEBUG", "DEBUG", "A", "127.0.0.1:7001", "B", "7002", "C", "7003").Replace(layout)
		_, err := Split(text)
		require.ErrorContains(t, err, "a number", text)
		_, err = SplitFile([]byte(text))
		require.ErrorContains(t, err, "a number", text)
	}
}

func TestAListWithTwoReadingsIsRefused(t *testing.T) {
	for text, cause := range map[string]string{
		"7001,7002,7003":                    "a number",
		"10.0.0.1 6379":                     "a number",
		"10.0.0.1,2,3":                      "a number",
		"10.0.0.1:6379,.2:6379":             "a number",
		"a:7001/1,7002/1":                   "a number",
		"a:7001,7002-7005":                  "a number",
		`["a:7001",7002]`:                   "a number",
		"10.0.0.1:7001,:7002,:7003":         "a port without a host",
		"a:7001\n:7002":                     "a port without a host",
		"::1:7001":                          "[::1]:6379",
		"redis://:hunter2@2001:db8::1:6379": "[::1]:6379",
		"a:7001:7002:7003":                  "[::1]:6379",
		"a,b,c:7000":                        "one port",
		"a:7000, b, c":                      "one port",
		"a:6380,hunter2":                    "one port",
		"rediss://a:1,b:2,c:3":              "several hosts",
		`"redis://:hunter2@a:1,b:2,c:3"`:    "several hosts",
		"redis://a:1,b:2,c:3/2":             "several hosts",
		"redis://a,b,c?db=2":                "several hosts",
		"redis://u:12 hunter2@a:1":          "%2C",
		"a:1;u:hunter2@b:2":                 "%3B",
		strings.Repeat("hunter2", 100):      "too long",
	} {
		_, inValue := Split(text)
		_, inFile := SplitFile([]byte(text))
		for _, err := range []error{inValue, inFile} {
			require.ErrorContains(t, err, cause, text)
			require.NotContains(t, err.Error(), "hunter2")
			require.LessOrEqual(t, len(err.Error()), 160, err)
		}
	}
	// In a file, the comma is a part of the password.
	for _, text := range []string{"redis://u:12,hunter2@a:1", ":12,hunter2@a:1"} {
		_, err := Split(text)
		require.ErrorContains(t, err, "%2C", text)
	}
}

func TestAListWithOneReadingIsKept(t *testing.T) {
	for _, text := range []string{
		"a,b,c", "a,b,c:6379", "a,b:7000,c", "a,b:7000,c:7001", "localhost,127.0.0.1:7002", "a:7001,a", "1a:1,2b:1,3-c:1", "0:7001,0:7002",
		"123456789012:6379", "redis://7002", "7:p@a:1,8:p@b:1", ":7001,:7002", "localhost:7001,:7002", "[::1]:7001,:7002", "a:6379,:6379",
		"a:1,:p@b:2", "::1,fe80::1,2001:db8::5:1", "[2001:db8::1:6379]", "unix:/run/a:b:1", "redis://a:1,b:2,c:3", "redis://a:1,b:2/0", "redis://u:p@a:1/2,b:2",
		"redis://u:p@a:1,u:p@b:2", "rediss://a:1,redis://b:2,c:3", "u:p@a:1,b:2", "redis://a:1,u:p@b:2,c:3", "a:1,u@b:2", "redis://u@a:1,u@b:2",
		"redis://:" + strings.Repeat("p", 2000) + "@a:1",
	} {
		got, err := Split(text)
		require.NoError(t, err, text)
		require.Equal(t, strings.Split(text, ","), texts(got))
	}
	for _, text := range []string{"a\nb\nc:7000", "rediss://a:1 b:2", `"rediss://a:1","b:2"`} {
		_, err := Split(text)
		require.NoError(t, err, text)
	}
}
