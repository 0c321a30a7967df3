package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// maxFile is the size of the largest list of nodes, certificate or key. A bundle of all public
// authorities has about 250 KiB.
const maxFile = 4 << 20

// readFile reads a small file or pipe. It stops at the limit, for a wrong path may name a dump or a
// device.
func readFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if failed := new(fs.PathError); errors.As(err, &failed) {
		failed.Path = Excerpt(path) // a variable may have the key itself
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if len(content) > maxFile {
		return nil, fmt.Errorf("%s is larger than the limit of %d MiB: is it the right file?", path, maxFile>>20)
	}
	return content, err
}
