package drill

import (
	"io"
	"net/url"
	"os"
	"regexp"
	"strings"

	"github.com/redlock/redlock/internal/reason"
)

// The output of the user's commands goes into errors, and so into the page and the JSON.

// secretPattern matches the usual ways to give a program a password, which is the last group: in a
// URL, after a flag, and as the value of a variable or a parameter.
var secretPattern = regexp.MustCompile(`://(?:[^:/@\s]*:)?([^/\s]+)@|` +
	`(?:(?:^|\s)(?:-a|sshpass -p|--[a-z-]*(?:pass|password|secret|token))\s+|` +
	`(?i:pass|passwd|password|_pwd?|auth|secret|token|_key)=)` +
	`(?:'([^']*)'|"([^"]*)"|([^\s'";&|]+))`)

// secretVariable matches the name of an environment variable whose whole value is secret.
var secretVariable = regexp.MustCompile(`(?i)(pass|passwd|password|_pwd?|auth|secret|token|_key)$`)

// secretsOf returns what may be a password in the environment, in a command or in its output.
func secretsOf(command, output string) (secrets []string) {
	texts := []string{command, os.ExpandEnv(command), output}
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		if texts = append(texts, value); secretVariable.MatchString(name) {
			secrets = append(secrets, value)
		}
	}
	for _, text := range texts {
		for _, found := range secretPattern.FindAllStringSubmatch(text, -1) {
			secret := strings.Join(found[1:], "") // only one group has matched
			decoded, _ := url.PathUnescape(secret)
			secrets = append(secrets, secret, decoded)
		}
	}
	return secrets
}

// summarizeOutput returns the end of a command's output on one line, without passwords. redact
// hides those of the nodes.
func summarizeOutput(command string, output *os.File, redact func(string) string) string {
	// Hide before cutting, or the cut could leave the end of a password.
	const read, shown = 16 << 10, 2000
	size, _ := output.Seek(0, io.SeekEnd)
	end, _ := io.ReadAll(io.NewSectionReader(output, max(0, size-read), read))
	text := redact(string(end))
	text = reason.Hide(text, secretsOf(command, text)...)
	text = strings.TrimSpace(strings.ToValidUTF8(text[max(0, len(text)-shown):], "?"))
	if text == "" {
		return "no output"
	}
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' }), " | ")
}
