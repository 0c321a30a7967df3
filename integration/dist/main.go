// Dist packs the command for each platform of a release, and writes the archives with their SHA-256
// sums to bin/dist. Run it with "make dist".
//
// The archives depend only on the commit, its tags and the version of Go. That is why they are
// written by Go's own packages, and not by the machine's tar, gzip and zip.
package main

import (
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"runtime"
)

// platforms lists what a release has. The names of the archives have no version, so that the manual
// can link to those of the latest release.
var platforms = []platform{
	{"darwin", "amd64"}, {"darwin", "arm64"},
	{"linux", "amd64"}, {"linux", "arm64"},
	{"windows", "amd64"},
}

// completions has the name under which each shell looks for its completion script.
var completions = map[string]string{
	"bash": "redlock.bash", "zsh": "_redlock", "fish": "redlock.fish", "powershell": "redlock.ps1",
}

func main() {
	log.SetFlags(0)
	log.SetPrefix("dist: ")
	tag := flag.String("tag", "", "fail unless the command has this version")
	flag.Parse()
	if err := os.Chdir(".."); err != nil {
		log.Fatal(err)
	}
	if err := dist(filepath.Join("bin", "dist"), *tag); err != nil {
		log.Fatal(err)
	}
}

// dist replaces the directory out. The sums are written last, so a failed run leaves none.
func dist(out, tag string) error {
	if err := os.RemoveAll(out); err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "redlock-dist")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)

	native, err := platform{runtime.GOOS, runtime.GOARCH}.build(work)
	if err != nil {
		return err
	}
	stamp, err := readStamp(native)
	if err != nil {
		return err
	}
	if tag != "" && stamp.version != tag {
		return fmt.Errorf("this checkout builds %s, not %s: check that tag out, without changes",
			stamp.version, tag)
	}
	common, err := commonFiles(native)
	if err != nil {
		return err
	}

	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	var sums bytes.Buffer
	for _, p := range platforms {
		files, err := p.files(work)
		if err != nil {
			return err
		}
		name, data, err := p.pack(append(files, common...), stamp.time)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(out, name), data, 0o644); err != nil {
			return err
		}
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(data), name)
	}
	fmt.Printf("%s has redlock %s, built with %s:\n%s", out, stamp.version, stamp.goVersion, &sums)
	return os.WriteFile(filepath.Join(out, "SHA256SUMS"), sums.Bytes(), 0o644)
}

// commonFiles returns what all archives have: our licence, and the completion scripts that the
// given binary prints.
func commonFiles(binary string) ([]file, error) {
	licence, err := os.ReadFile("LICENSE")
	if err != nil {
		return nil, err
	}
	files := []file{{"LICENSE", 0o644, licence}}
	for shell, name := range completions {
		script, err := output(nil, binary, "completion", shell)
		if err != nil {
			return nil, err
		}
		files = append(files, file{"completions/" + name, 0o644, script})
	}
	return files, nil
}
