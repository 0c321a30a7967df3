package cli

import (
	"cmp"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// EnvNodes is the environment variable with the nodes' URLs. The command that redlock runs does not get it.
const EnvNodes = "REDLOCK_NODES"

// EnvOuter has the IDs of all locks under which the command runs, one a line, the innermost first.
const EnvOuter = "REDLOCK_OUTER"

// NodeFlags says where the list of nodes comes from: one of two flags, or the environment.
type NodeFlags struct {
	list   []string
	file   string
	tls    TLSFiles
	UseEnv bool // read EnvNodes if no flag is given, and accept no empty list
}

// Register adds the flags to f.
func (s *NodeFlags) Register(f *pflag.FlagSet) {
	f.StringArrayVar(&s.list, "nodes", nil, "the nodes' `URLS`, separated by commas; no passwords here (default: "+EnvNodes+")")
	f.StringVar(&s.file, "nodes-file", "", "read the nodes' URLs from `FILE`, one on each line; # begins a comment")
	f.StringVar(&s.tls.CACert, "cacert", "", "PEM `FILE` with the authorities to trust for rediss:// nodes (default: "+envCACert+", or the system's)")
	f.StringVar(&s.tls.Cert, "cert", "", "PEM `FILE` with our own certificate, if the nodes want one (default: "+envCert+")")
	f.StringVar(&s.tls.Key, "key", "", "PEM `FILE` with the key of that certificate (default: "+envKey+")")
}

// Read returns the nodes, and the files for their TLS connections.
func (s *NodeFlags) Read() (NodeList, error) {
	urls, err := s.readURLs()
	if err != nil {
		return NodeList{}, err
	}
	if len(urls) == 0 {
		switch {
		case !s.UseEnv && (len(s.list) > 0 || s.file != ""):
			err = Usagef("the list of nodes is empty: name them with --nodes or --nodes-file")
		case !s.UseEnv:
		case os.Getenv(EnvOuter) != "":
			err = Usagef("no nodes: a command under redlock run does not get %s, so give --nodes or --nodes-file", EnvNodes)
		default:
			err = Usagef("no nodes: set %s, or give --nodes or --nodes-file", EnvNodes)
		}
		return NodeList{}, err
	}
	return NodeList{urls, TLSFiles{
		CACert: cmp.Or(s.tls.CACert, os.Getenv(envCACert)),
		Cert:   cmp.Or(s.tls.Cert, os.Getenv(envCert)),
		Key:    cmp.Or(s.tls.Key, os.Getenv(envKey)),
	}}, nil
}

// readURLs returns the nodes' URLs. Its errors never quote a URL, because that may have a password.
func (s *NodeFlags) readURLs() ([]string, error) {
	var list []string
	switch {
	case len(s.list) > 0 && s.file != "":
		return nil, Usagef("give either --nodes or --nodes-file, not both")
	case len(s.list) > 0:
		raw := strings.Join(s.list, ",")
		if hasPassword(raw) {
			return nil, Usagef("--nodes has a password, and everybody on this machine can read it in the list of "+
				"processes: %s", s.passwordHint())
		}
		list = split(raw)
	case s.file != "":
		text, err := os.ReadFile(s.file)
		if err != nil {
			return nil, Usagef("--nodes-file: %v", err)
		}
		if list, err = lines(string(text)); err != nil {
			return nil, err
		}
	case s.UseEnv:
		list = split(os.Getenv(EnvNodes))
	}
	for i, u := range list {
		if !strings.Contains(u, "://") {
			list[i] = "redis://" + u
		}
	}
	return list, nil
}

// passwordHint says where to put a password.
func (s *NodeFlags) passwordHint() string {
	if s.UseEnv {
		return "put the URLs into the environment variable " + EnvNodes + ", or into a file for --nodes-file"
	}
	return "put the URLs into a file for --nodes-file"
}

func split(s string) []string {
	return strings.FieldsFunc(s, func(r rune) bool { return r == ',' || strings.ContainsRune(" \t\r\n", r) })
}

// lines parses the text of a --nodes-file.
func lines(text string) ([]string, error) {
	var list []string
	for i, line := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		fields := strings.Fields(line)
		if at := slices.IndexFunc(fields, func(f string) bool { return strings.HasPrefix(f, "#") }); at >= 0 {
			fields = fields[:at]
		}
		switch {
		case len(fields) > 1 || len(fields) == 1 && strings.Contains(fields[0], ",") && strings.Count(fields[0], "://") > 1:
			return nil, Usagef("--nodes-file: line %d has more than one URL: write each on a line of its own", i+1)
		case len(fields) == 1:
			list = append(list, fields[0])
		}
	}
	return list, nil
}

// urlStart matches where a URL in a list can begin.
var urlStart = regexp.MustCompile(`(^|[,\s])[A-Za-z][A-Za-z0-9+.-]*://`)

// hasPassword returns whether a list of URLs has a password: a colon before an @, or password=. A password may have unencoded commas and
// slashes, so parsing the URLs could miss it. This checks the whole text, and returns true if in doubt.
func hasPassword(list string) bool {
	for _, entry := range urlStart.Split(list, -1) {
		if at := strings.LastIndex(entry, "@"); at >= 0 && strings.Contains(entry[:at], ":") {
			return true
		}
	}
	return strings.Contains(strings.ToLower(list), "password=")
}
