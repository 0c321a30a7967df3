package nodelist

import (
	"regexp"
	"strings"

	"github.com/redlock/redlock/internal/target"
)

// An environment file is a text that sets REDLOCK_NODES. Its other settings may have any name, span
// several lines, and hold passwords.

var (
	ourSetting = regexp.MustCompile(`^\s*(export\s+|set\s+|\$env:)?REDLOCK_NODES\s*=`)

	// anySetting matches name=value, also after words such as export. Its group is the name.
	anySetting  = regexp.MustCompile(`^\s*(?:[A-Za-z-]+\s+)*([^\s=?,:][^\s=?,]*)\s*=`)
	yamlSetting = regexp.MustCompile(`^\s*[A-Za-z_][\w.-]*:\s+\S`)

	// equalsInPassword matches user:pass=word@host, but also a name with a colon, as .NET has them,
	// whose value has an @.
	equalsInPassword = regexp.MustCompile(`^[^=]*:[^=]*=[^/]*@`)
	dotNetSetting    = regexp.MustCompile(`^\s*[A-Z]\w*(:[A-Z]\w*)+=([^=@]|@[^:]*$)`)

	// notHosts matches a variable that is only named, as Docker allows, a command of a shell, and a
	// comment of systemd.
	notHosts = regexp.MustCompile(`^\s*(([A-Z\d_]*[A-Z]{2}|[a-z]+_proxy)\s*$|(export|set|unset|source)\s|;)`)
	comment  = regexp.MustCompile(`(^|\s)#.*`)
)

// blankOtherSettings empties the lines of an environment file that have no part in our setting. An
// address that belongs to no other setting stays, and so do hosts that directly follow ours.
func blankOtherSettings(lines []string) {
	var current value
	for i, line := range lines {
		switch line := comment.ReplaceAllString(line, ""); {
		case ourSetting.MatchString(line):
			current = value{isOurs: true, isPortless: !hasAddress(line)}
		case current.isEndedBy(line):
			current, lines[i] = value{}, ""
		case !current.admits(line):
			lines[i] = ""
			if !current.isOpen() {
				continue
			}
		}
		current.add(line)
	}
}

// value is what has been read of one setting.
type value struct {
	isOurs     bool
	isPortless bool // its first line has no node with a port or a scheme
	quote      rune // the one that is open, or 0
	continues  bool // its last line ends with a comma or a backslash
}

func (v *value) add(line string) {
	code := comment.ReplaceAllString(line, "")
	for i, c := range line {
		if v.quote == 0 && i >= len(code) { // within quotes, a # begins no comment
			break
		}
		if c == v.quote {
			v.quote = 0
		} else if v.quote == 0 && (c == '"' || c == '\'') {
			v.quote = c
		}
	}
	if code = strings.TrimSpace(code); code != "" {
		v.continues = strings.TrimRight(code, `,\`) != code
	}
}

func (v value) isOpen() bool { return v.continues || v.quote != 0 }

// isEndedBy returns whether a line begins another setting.
func (v value) isEndedBy(line string) bool {
	name := anySetting.FindStringSubmatch(line)
	switch {
	case yamlSetting.MatchString(line):
		return !v.isOpen() && !strings.HasSuffix(line, `\`)
	case name == nil || target.HasScheme(name[1]):
		return false
	case !equalsInPassword.MatchString(line), dotNetSetting.MatchString(line):
		return true
	}
	endsAsBase64 := strings.Contains(line, "=@")
	isLogin := hasAddress(line) || v.isOurs && (v.isOpen() || v.isPortless || endsAsBase64)
	return !isLogin
}

// admits returns whether a line that begins no setting belongs to the list of nodes.
func (v value) admits(line string) bool {
	if v.isOpen() {
		return v.isOurs
	}
	return hasAddress(line) || v.isOurs && (v.isPortless || !notHosts.MatchString(line))
}
