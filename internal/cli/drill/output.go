package drill

import (
	"errors"
	"io"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/redlock/redlock/internal/reason"
)

// The output of the user's commands may have passwords, and not all can be recognised. So it ends
// the line of an error on the terminal, and stays out of the files, which are made to be passed on.

const outputIntro = "; it printed "

var outputInError = regexp.MustCompile(outputIntro + ".*")

// withoutOutput returns err without the output of commands.
func withoutOutput(err error) error {
	return errors.New(outputInError.ReplaceAllString(err.Error(), ""))
}

const (
	secretName  = `(?i:pass|passwd|password|_pwd|\bpw|_pw|auth|secret|token|_key)`
	sameCommand = `(?:\\\n|[^\n;|&])*?\s` // the arguments up to a later one
	secretValue = `(?:'([^'\n]*)'|"([^"\n]*)"|([^\s'";&|]+))`
)

var (
	// secretPatterns match the usual ways to give a program a password. Their groups have it.
	secretPatterns = []*regexp.Regexp{
		regexp.MustCompile(`://[^:/@\s]*:([^/\s]+)@|rediss?://([^:/@\s]+)@`),
		regexp.MustCompile(secretName + `(?:=|": ?)` + secretValue),
		regexp.MustCompile(`(?m)^\s*(?:[->] )?[\w.-]*` + secretName + `: (\S+)\r?$`),
		regexp.MustCompile(`(?:--[a-z-]*` + secretName + `|\b(?:AUTH|masterauth|requirepass|auth-pass|Bearer|Authorization: Basic)) +` + secretValue),
		regexp.MustCompile(`(?:(?i:cli)\b` + sameCommand + `-a +|sshpass -p *|curl` + sameCommand + `(?:-u|--user) +[\w.@-]+:)` + secretValue),
	}
	secretVariable = regexp.MustCompile(secretName + `$`)
	// noSecret matches values that would hide ordinary words, such as that of USE_AUTH=1.
	noSecret = regexp.MustCompile(`^(?i:.?.?|true|false|yes|off|failed:?|<password>|//.*)$`)
	// shellTrace matches a command as set -x prints it. Its group ends before the arguments.
	shellTrace = regexp.MustCompile(`(?m)^(\++ [\w./-]*).*`)
)

// secretsOf returns what may be a password in the environment, in a command or in its output.
func secretsOf(command, output string) (secrets []string) {
	texts := []string{command, os.ExpandEnv(command), output}
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		if texts = append(texts, value); secretVariable.MatchString(name) {
			secrets = append(secrets, value)
		}
	}
	for _, pattern := range secretPatterns {
		for _, found := range pattern.FindAllStringSubmatch(strings.Join(texts, "\n"), -1) {
			secret := strings.Join(found[1:], "") // only one group has matched
			decoded, _ := url.PathUnescape(secret)
			secrets = append(secrets, secret, decoded)
		}
	}
	return slices.DeleteFunc(secrets, noSecret.MatchString)
}

// summarizeOutput returns the end of a command's output as the end of an error's line, without
// passwords. redact hides those of the nodes.
func summarizeOutput(command string, output *os.File, redact func(string) string) string {
	// Hide before cutting, or the cut could leave the end of a password.
	const read, shown = 16 << 10, 2000
	size, _ := output.Seek(0, io.SeekEnd)
	end, _ := io.ReadAll(io.NewSectionReader(output, max(0, size-read), read))
	text := redact(string(end))
	text = reason.Hide(shellTrace.ReplaceAllString(text, "$1 ..."), secretsOf(command, text)...)
	text = strings.TrimSpace(strings.ToValidUTF8(text[max(0, len(text)-shown):], "?"))
	if text == "" {
		return outputIntro + "nothing"
	}
	lines := strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' })
	return outputIntro + `"` + strings.Join(lines, " | ") + `"`
}
