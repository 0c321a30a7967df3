package drill

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/redlock/redlock/internal/cli"
)

// namedFile is a path from the command line, and what errors call it.
type namedFile struct{ name, path string }

// checkOutputs returns an error if an output cannot be written, or would overwrite an input or
// another output. So the drill fails before it begins, not at its end. It changes no file.
func (o *drillOptions) checkOutputs(tls cli.TLSFiles) error {
	taken := []namedFile{{"--cacert", tls.CACert}, {"--cert", tls.Cert}, {"--key", tls.Key}}
	if o.nodesFile != nil {
		taken = append(taken, namedFile{"--nodes-file", *o.nodesFile})
	}
	for _, out := range o.outputFiles() {
		undo, err := touch(out.path) // only files that exist can be compared
		if err != nil {
			return cli.Usagef("%s: %v", out.name, err)
		}
		defer undo()
		for _, other := range taken {
			if err := checkApart(out.namedFile, other); err != nil {
				return err
			}
		}
		taken = append(taken, out.namedFile)
	}
	return nil
}

// touch opens path for writing, and creates it if it is missing. undo removes what it has created.
func touch(path string) (undo func(), err error) {
	info, err := os.Stat(path)
	if err == nil && info.Mode()&fs.ModeNamedPipe != 0 {
		return func() {}, nil // its reader would take our Close for the end
	}
	missing := errors.Is(err, fs.ErrNotExist)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o666)
	if err != nil {
		return nil, err
	}
	return func() {
		if created, err := filepath.EvalSymlinks(path); missing && err == nil {
			_ = os.Remove(created)
		}
	}, f.Close()
}

// checkApart returns an error if writing out would overwrite other, by whatever links and
// spellings. Devices and pipes may be shared.
func checkApart(out, other namedFile) error {
	a, errA := os.Stat(out.path)
	b, errB := os.Stat(other.path)
	if errA == nil && errB == nil && a.Mode().IsRegular() && os.SameFile(a, b) {
		return cli.Usagef("%s %s and %s %s are the same file, which would be overwritten: give %[1]s another", out.name, out.path, other.name, other.path)
	}
	return nil
}
