// Package nodelist cuts the command's list of nodes into its entries, which package target then
// parses. It reads lists as people write them. Its errors never quote their input, which may have a
// password.
package nodelist

import (
	"encoding/binary"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/target"
)

// Entry is the text of one node in a list.
type Entry struct {
	Text string
	Line int // from 1; 0 in a JSON list
}

// Split cuts the value of a flag or a variable into its entries. Commas, semicolons and white
// space separate them. It drops what other formats put around a list: quotes, brackets, the dashes
// and the key of YAML, REDLOCK_NODES=, and comments from a # that begins a word. It refuses a list
// that can be read in two ways.
func Split(text string) ([]Entry, error) { return split(text, false) }

// SplitFile is Split for the content of a file, in UTF-8 or UTF-16. There a password may have a
// comma, and a line of prose is refused.
func SplitFile(content []byte) ([]Entry, error) { return split(decode(content), true) }

var (
	lineEnd    = regexp.MustCompile(`\r\n|\r|\n`)
	yamlItem   = regexp.MustCompile(`^\s*[-*]\s`)
	yamlKey    = regexp.MustCompile(`^[A-Za-z_][\w.-]*:$`)
	iniSection = regexp.MustCompile(`^\s*\[[\w-]+\]\s*$`)
	fence      = regexp.MustCompile("^```\\w*$")
	hasPort    = regexp.MustCompile(`:\d+([/?].*)?$`)
)

const (
	errUnclosed = reason.Text("a quote or a bracket is not closed, so nodes may be missing: write the list without them and without blanks, as in A,B,C")
	errSetTwice = reason.Text("it sets REDLOCK_NODES after other nodes: give the list only once")
	errSettings = reason.Text("it seems to have other settings than one list of nodes: give only the nodes, each as host:port or a URL")
	errComment  = reason.Text("an address follows a # and would be ignored: remove either")
)

func split(text string, inFile bool) (all []Entry, err error) {
	// These characters are invisible; the last ends a file of DOS.
	text = strings.NewReplacer("\ufeff", "", "\u200b", "", "\x1a", "").Replace(text)
	if list := []string(nil); json.Unmarshal([]byte(text), &list) == nil {
		for _, entry := range list {
			if entry = strings.TrimSpace(entry); entry == "" {
				continue
			}
			if err := checkLine([]string{entry}, all); err != nil {
				return nil, err
			}
			all = append(all, Entry{Text: entry})
		}
		return all, nil
	}
	lines := lineEnd.Split(text, -1)
	isEnv, isYAML := slices.ContainsFunc(lines, ourSetting.MatchString), slices.ContainsFunc(lines, yamlItem.MatchString)
	if len(lines) > 1 && slices.ContainsFunc(lines, iniSection.MatchString) && slices.ContainsFunc(lines, hasAddress) {
		return nil, errSettings
	}
	if isEnv {
		blankOtherSettings(lines)
	}
	var open wrapping
	separators := 0
	for i, line := range lines {
		refuse := func(err error) ([]Entry, error) {
			if err = target.KeepTLS(err, line); inFile {
				err = reason.Format("line %d: %v", i+1, err)
			}
			return nil, err
		}
		if ourSetting.MatchString(line) && len(all) > 0 {
			return refuse(errSetTwice)
		}
		words := strings.Fields(ourSetting.ReplaceAllString(line, ""))
		if at := slices.IndexFunc(words, beginsComment); at >= 0 {
			if !inFile && len(lines) == 1 && slices.ContainsFunc(words[at:], hasAddress) {
				// A shell may have joined the lines of a file.
				return refuse(errComment)
			}
			words = words[:at]
		}
		if len(words) > 0 && yamlKey.MatchString(words[0]) && (isYAML || len(words) > 1 && (inFile || words[1][0] == '[')) {
			// The value of another key may be a password, which must not become a host name.
			if words = words[1:]; len(all) > 0 || len(words) > 0 && words[0][0] != '[' && !slices.ContainsFunc(words, hasAddress) {
				return refuse(errSettings)
			}
		}
		if hasKeyAndValue(words) {
			return refuse(errSettings)
		}
		for _, w := range words {
			separators += strings.Count(w, ",") + strings.Count(w, ";")
		}
		// This check comes before splitWord, whose time grows with the square of the separators.
		if separators > 2*target.MaxNodes || len(all) > target.MaxNodes {
			return nil, target.ErrTooMany
		}
		entries, err := splitLine(words, inFile, &open, all)
		if err != nil {
			return refuse(err)
		}
		for _, entry := range entries {
			all = append(all, Entry{entry, i + 1})
		}
	}
	if open != "" {
		return nil, errUnclosed
	}
	return all, nil
}

// hasKeyAndValue returns whether a mere word follows a key of YAML. A key alone may be a host whose
// port is left out.
func hasKeyAndValue(words []string) bool {
	for i := 1; i < len(words); i++ {
		if yamlKey.MatchString(words[i-1]) && words[i] != `\` && !hasAddress(words[i]) && !yamlKey.MatchString(words[i]) {
			return true
		}
	}
	return false
}

// beginsComment also knows the comments of JSON, and the fences of Markdown.
func beginsComment(word string) bool {
	return word[0] == '#' || word == "//" || fence.MatchString(word)
}

// splitLine returns the entries of one line. It refuses what would silently become other nodes than
// the writer meant.
func splitLine(words []string, inFile bool, open *wrapping, earlier []Entry) (entries []string, err error) {
	for _, word := range words {
		if err := checkWord(word); err != nil {
			return nil, err
		}
		for _, piece := range splitWord(word, inFile) {
			if entry := open.unwrap(piece); strings.Trim(entry, `-*\`) != "" {
				entries = append(entries, entry)
			}
		}
	}
	if err := checkLine(entries, earlier); err != nil {
		return nil, err
	}
	punctuated := strings.ContainsAny(strings.Join(words, ""), ",;")
	for i := 1; i < len(entries); i++ {
		before, entry := entries[i-1], entries[i]
		switch {
		case target.IsGroup(before) && !target.HasScheme(entry):
			return nil, reason.Text("an address follows a cluster's or Sentinels' URL: add it to that URL as ?addr=host:port, or begin another node with redis://")
		case inFile && (isAddress(before) != isAddress(entry) || !isAddress(entry) && !punctuated):
			return nil, reason.Text("not all of it is host:port or a URL: write each node on a line of its own, and # before a comment")
		}
	}
	return entries, nil
}

// isAddress returns whether text cannot be a mere word.
func isAddress(text string) bool { return target.HasScheme(text) || hasPort.MatchString(text) }

// hasAddress is isAddress for text that may have quotes or separators around it.
func hasAddress(text string) bool { return isAddress(strings.TrimRight(text, "\"'`’”],; \t")) }

var (
	nextURL     = regexp.MustCompile(`^[,;]*(["'\[]*[A-Za-z][A-Za-z0-9+.-]*://|["'\]]*$)`)
	nextAddress = regexp.MustCompile(`^[,;]*["']?([^/?]*@)?[\w.:\[\]-]+:\d+([,;/?"'\]]|$)`)
	endsInPort  = regexp.MustCompile(`(@[\w.:\[\]-]+:\d+/?|:\d+/\d+)["']?$`)
	socketPath  = regexp.MustCompile(`unix:(//([^/]*@)?)?/[^/]`)
	nextLogin   = regexp.MustCompile(`^[^/]*:[^/]*@`)
	laterURL    = regexp.MustCompile(`[,;]["'\[]*[A-Za-z][A-Za-z0-9+.-]*://`)
)

// splitWord cuts a word at its commas and semicolons, except those that belong to a password, a
// query or the path of a socket. Outside a file, every comma cuts.
func splitWord(word string, inFile bool) (pieces []string) {
	start := 0
	for i, c := range word {
		if c == ',' && !inFile || (c == ',' || c == ';') && separates(word[start:i], word[i+1:]) {
			pieces, start = append(pieces, word[start:i]), i+1
		}
	}
	return append(pieces, word[start:])
}

// separates returns whether an entry ends between two texts.
func separates(left, right string) bool {
	if left == "" || nextURL.MatchString(right) || endsInPort.MatchString(left) || strings.HasSuffix(left, `"`) {
		return true
	}
	switch {
	case socketPath.MatchString(left): // messages show a path, so no password may get into it
		return nextAddress.MatchString(right) || nextLogin.MatchString(right)
	case strings.Contains(left, "?"):
		return nextAddress.MatchString(right)
	}
	at := strings.IndexByte(right, '@')
	return at < 0 || laterURL.MatchString(right[:at])
}

var ipv6 = regexp.MustCompile(`^\[[[:xdigit:].]*:[[:xdigit:].]*:[[:xdigit:]:.]*(%[^\]]*)?\]`)

// wrapping has the quotes and brackets that must still come to close those of a list, the innermost
// first.
type wrapping string

var closerOf = map[rune]wrapping{'"': `"`, '\'': "'", '`': "`", '‘': "’", '“': "”", '[': "]"}

// maxWrapping bounds the time that a file of nothing but brackets takes.
const maxWrapping = 16

// unwrap removes quotes, and the brackets of a list. Those of an IPv6 address stay, and so do those
// that close nothing: they may end a password.
func (w *wrapping) unwrap(text string) string {
	for len(*w) < maxWrapping && !strings.HasPrefix(string(*w), text) && !ipv6.MatchString(text) {
		first, size := utf8.DecodeRuneInString(text)
		if closerOf[first] == "" {
			break
		}
		*w, text = closerOf[first]+*w, text[size:]
	}
	for n := len(*w); n > 0; n-- {
		if rest, closes := strings.CutSuffix(text, string((*w)[:n])); closes && strings.Count(rest, "[") <= strings.Count(rest, "]") {
			*w = (*w)[n:]
			return rest
		}
	}
	return text
}

// decode returns a file's text. UTF-16 shows in its byte order mark, or in the zero byte of its
// first character.
func decode(content []byte) string {
	var order binary.ByteOrder
	switch {
	case len(content) < 2:
		return string(content)
	case content[0] == 0xff && content[1] == 0xfe, content[1] == 0:
		order = binary.LittleEndian
	case content[0] == 0xfe && content[1] == 0xff, content[0] == 0:
		order = binary.BigEndian
	default:
		return string(content)
	}
	units := make([]uint16, len(content)/2)
	for i := range units {
		units[i] = order.Uint16(content[2*i:])
	}
	return string(utf16.Decode(units))
}
