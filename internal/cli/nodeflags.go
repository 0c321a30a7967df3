package cli

import (
	"cmp"
	"os"
	"strings"

	"github.com/redlock/redlock/internal/lazy"
	"github.com/redlock/redlock/internal/nodelist"
	"github.com/redlock/redlock/internal/target"
	"github.com/spf13/pflag"
)

// EnvNodes is the environment variable with the nodes' URLs. The command that redlock runs does not
// get it.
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

// Register adds the flags to f. Set UseEnv first: their help depends on it.
func (s *NodeFlags) Register(f *pflag.FlagSet) {
	usage := "the nodes, as `URLS` or host:port with commas; no passwords"
	if s.UseEnv {
		usage += " (default: " + EnvNodes + ")"
	}
	f.StringArrayVar(&s.list, "nodes", nil, usage)
	f.StringVar(&s.file, "nodes-file", "", "read the nodes from `FILE`, one on each line")
	f.StringVar(&s.tls.CACert, "cacert", "", "PEM `FILE` of the CA for rediss:// (default: "+envCACert+", or the system's)")
	f.StringVar(&s.tls.Cert, "cert", "", "PEM `FILE` of a client certificate (default: "+envCert+")")
	f.StringVar(&s.tls.Key, "key", "", "PEM `FILE` of its key (default: "+envKey+")")
}

// Read returns the nodes, and the files for their TLS connections. Its errors never quote a URL,
// because that may have a password.
func (s *NodeFlags) Read() (NodeList, error) {
	entries, err := s.entries()
	if err != nil {
		return NodeList{}, err
	}
	if len(entries) == 0 {
		return NodeList{}, s.whyEmpty()
	}
	list := newNodeList(entries, s.file)
	list.TLS = TLSFiles{
		CACert: cmp.Or(s.tls.CACert, os.Getenv(envCACert)),
		Cert:   cmp.Or(s.tls.Cert, os.Getenv(envCert)),
		Key:    cmp.Or(s.tls.Key, os.Getenv(envKey)),
	}
	if _, err = target.ParseNamedURLs(list.URLs, list.name); err != nil {
		return NodeList{}, ExitWith(ExitUsage, err)
	}
	return list, nil
}

// entries reads the one source that counts.
func (s *NodeFlags) entries() (entries []nodelist.Entry, err error) {
	source := EnvNodes
	switch {
	case len(s.list) > 0 && s.file != "":
		return nil, Usagef("give either --nodes or --nodes-file, not both")
	case s.file != "":
		return readNodesFile(s.file)
	case hasPassword(strings.Join(s.list, ",")):
		return nil, Usagef("--nodes has a login or a password, which ps shows to every user of this machine: %s", s.passwordHint())
	case len(s.list) > 0:
		source = "--nodes"
		entries, err = nodelist.Split(strings.Join(s.list, "\n"))
	case s.UseEnv:
		entries, err = nodelist.Split(os.Getenv(EnvNodes))
	}
	if err != nil {
		return nil, Usagef("%s: %v", source, err)
	}
	return entries, nil
}

func readNodesFile(path string) (entries []nodelist.Entry, err error) {
	content, err := readFile(path)
	if err == nil {
		entries, err = nodelist.SplitFile(content)
	}
	if err != nil {
		return nil, Usagef("--nodes-file: %v", err)
	}
	return entries, nil
}

// whyEmpty returns the error for a list without nodes; nil if the command can do without one.
func (s *NodeFlags) whyEmpty() error {
	switch {
	case s.file != "":
		return Usagef("--nodes-file: the list of nodes in %s is empty: write one URL or host:port on each line", s.file)
	case len(s.list) > 0:
		return Usagef("--nodes: the list of nodes is empty: write it as in --nodes A,B,C")
	case !s.UseEnv:
		return nil
	case os.Getenv(EnvOuter) != "":
		return Usagef("no nodes: a command under redlock run does not get %s, so give --nodes or --nodes-file", EnvNodes)
	}
	return Usagef("no nodes: set %s, or give --nodes or --nodes-file", EnvNodes)
}

// passwordHint says where to put a password.
func (s *NodeFlags) passwordHint() string {
	if s.UseEnv {
		return "put the URLs into " + EnvNodes + ", or into a file for --nodes-file"
	}
	return "put the URLs into a file for --nodes-file"
}

var (
	// socketPath matches the URL of a socket without a login, up to its query.
	socketPath = lazy.Regexp(`unix:(///|/\w)[^\s,;:?]*`)
	// login matches an @ in a URL or an address, or a parameter with a password.
	login = lazy.Regexp(`(?is):.*@|@.*:\d|(password|auth)(\[\w*\])?=`)
)

// hasPassword returns whether a list of nodes may have a password. Any login counts, because many
// clients take a lone word before the @ for the password. A password may have unencoded commas and
// slashes, so parsing the URLs could miss it.
func hasPassword(list string) bool {
	return login().MatchString(socketPath().ReplaceAllString(list, ""))
}
