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
	anySetting  = regexp.MustCompile(`^\s*(?:[A-Za-z-]+\s+)*([^\s=?#,]+)\s*=`)
	yamlSetting = regexp.MustCompile(`^\s*[A-Za-z_][\w.-]*:\s+[^\s#]`)

	// A name with a colon, as .NET has them, looks like the beginning of user:pass=word@host.
	equalsInPassword = regexp.MustCompile(`^[^=]*:[^=]*=[^/]*@`)
	dotNetSetting    = regexp.MustCompile(`^\s*[A-Z][a-z]\w*(:[A-Z][a-z]\w*)+=[^=@]`)
)

// blankOtherSettings empties the lines of an environment file that belong to other settings. An
// address that belongs to no setting stays, so that no node is dropped in silence.
func blankOtherSettings(lines []string) {
	var current value
	for i, line := range lines {
		switch {
		case ourSetting.MatchString(line):
			current = value{isOurs: true}
		case current.isEndedBy(line):
			current, lines[i] = value{}, ""
		case !current.isOurs && (current.isOpen() || !hasAddress(line)):
			lines[i] = ""
		}
		current.add(line)
	}
}

// value is what has been read of one setting.
type value struct {
	isOurs    bool
	quotes    int
	continues bool // its last line ends with a comma or a backslash
}

func (v *value) add(line string) {
	if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
		v.quotes += strings.Count(line, `"`) + strings.Count(line, "'")
		v.continues = strings.TrimRight(line, `,\`) != line
	}
}

func (v value) isOpen() bool { return v.continues || v.quotes%2 == 1 }

// isEndedBy returns whether a line begins another setting.
func (v value) isEndedBy(line string) bool {
	name := anySetting.FindStringSubmatch(line)
	switch {
	case yamlSetting.MatchString(line):
		return !v.isOpen() && !strings.HasSuffix(line, `\`)
	case name == nil || target.HasScheme(name[1]):
		return false
	}
	return !equalsInPassword.MatchString(line) || dotNetSetting.MatchString(line)
}
