//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package run

import (
	"cmp"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
)

// This file finds a program as execvp does, and says why it cannot start. It refuses only what is
// sure to fail, and leaves the rest to the system.

const (
	defaultPath = "/bin:/usr/bin" // if PATH is not set
	headerSize  = 256             // as much as Linux reads of a #! line
)

// shells are the POSIX shells. They take a carriage return in their #! line for an option, while
// other interpreters, such as perl, ignore it.
var shells = []string{"sh", "ash", "bash", "dash", "ksh", "mksh", "zsh"}

// lookPath differs from exec.LookPath in that it follows relative entries of PATH, and tells a
// file that is not executable from a missing one.
func lookPath(name string) (string, error) {
	if strings.Contains(name, "/") {
		return name, checkExecutable(name)
	}
	dirs, isSet := os.LookupEnv("PATH")
	if !isSet {
		dirs = defaultPath
	}
	var refused error
	for dir := range strings.SplitSeq(dirs, ":") {
		path := cmp.Or(dir, ".") + "/" + name
		if file, err := os.Stat(path); err != nil || file.IsDir() {
			continue
		}
		err := checkExecutable(path)
		if err == nil {
			return path, nil
		}
		refused = cmp.Or(refused, fmt.Errorf("%s: %w", path, err))
	}
	return "", cmp.Or(refused, exec.ErrNotFound)
}

// checkExecutable returns an error unless we may execute the file. It does not search PATH.
func checkExecutable(path string) error {
	if !strings.Contains(path, "/") {
		path = "./" + path
	}
	file, err := os.Stat(path)
	switch {
	case err != nil:
		return errors.Unwrap(err)
	case file.IsDir():
		return errors.New("it is a directory")
	case !file.Mode().IsRegular():
		return errors.New("it is not a regular file")
	case file.Mode()&0o111 == 0:
		return errors.New("permission denied: make it executable with chmod +x")
	}
	_, err = exec.LookPath(path)
	return errors.Unwrap(err)
}

// checkProgram returns why an executable file cannot start, as far as its content shows that.
func checkProgram(path string) error {
	line, ok := firstLine(path)
	switch {
	case !ok:
	case strings.HasPrefix(line, elf.ELFMAG):
		return checkLoader(path)
	case strings.HasPrefix(line, "\ufeff#!"):
		return errors.New("a byte order mark precedes its #! line: save it as UTF-8 without one")
	case strings.HasPrefix(line, "#!") && len(line) < headerSize:
		return checkInterpreter(strings.FieldsFunc(line[2:], func(r rune) bool { return r == ' ' || r == '\t' }))
	}
	return nil
}

// explainStart returns why the system has refused to start a program that has passed the checks.
func explainStart(refusal error) error {
	switch {
	case isNotFound(refusal):
		return missingError("an interpreter or dynamic loader that it needs was not found")
	case errors.Is(refusal, syscall.ENOEXEC):
		return fmt.Errorf("%w: it is damaged, or was built for another system", refusal)
	}
	return refusal
}

// isPlainScript returns whether a file is text that names no interpreter.
func isPlainScript(path string) bool {
	line, ok := firstLine(path)
	return ok && !strings.HasPrefix(line, "#!") && !strings.Contains(line, "\x00")
}

// firstLine returns at most headerSize bytes. A program may be executable without being readable.
func firstLine(path string) (line string, ok bool) {
	file, err := os.Open(path)
	if err != nil {
		return "", false
	}
	defer file.Close()
	header, err := io.ReadAll(io.LimitReader(file, headerSize))
	line, _, _ = strings.Cut(string(header), "\n")
	return line, err == nil
}

// checkInterpreter checks the words of a #! line.
func checkInterpreter(words []string) error {
	const crlf = "its #! line ends in CRLF: convert the file to Unix line endings, as dos2unix does"
	if len(words) == 0 {
		return errors.New("its #! line names no interpreter")
	}
	if runtime.GOOS == "linux" && len(words) > 2 { // it passes the rest of the line as one argument
		words = []string{words[0], strings.Join(words[1:], " ")}
	}
	name, last := words[0], words[len(words)-1]
	err := checkExecutable(name)
	if err == nil && filepath.Base(name) == "env" && len(words) == 2 && isSoughtInPath(last) {
		name = last
		_, err = lookPath(name)
	}
	switch {
	case err != nil && strings.HasSuffix(name, "\r"):
		return missingError(crlf)
	case isNotFound(err):
		return missingError(fmt.Sprintf("the interpreter %q of its #! line was not found", name))
	case err != nil:
		return fmt.Errorf("the interpreter %q of its #! line: %w", name, err)
	case strings.HasSuffix(last, "\r") && slices.Contains(shells, filepath.Base(name)):
		return errors.New(crlf)
	}
	return nil
}

// isSoughtInPath returns whether env looks for its argument where lookPath does.
func isSoughtInPath(arg string) bool {
	return !strings.HasPrefix(arg, "-") && !strings.Contains(arg, "=") && os.Getenv("PATH") != ""
}

// checkLoader finds a program that was linked for another C library, such as glibc in an Alpine
// image. It passes one for another machine, for which an emulator may have its own loader.
func checkLoader(path string) error {
	machine, loader := readELF(path)
	if loader == "" || runtime.GOOS != "linux" || !isNotFound(checkExecutable(loader)) {
		return nil
	}
	self, _ := ownExecutable()
	if ours, _ := readELF(self); ours != machine {
		return nil
	}
	return missingError(fmt.Sprintf("its dynamic loader %q was not found: build it for this system", loader))
}

// readELF returns zero values for what the file does not say.
func readELF(path string) (machine elf.Machine, loader string) {
	file, err := elf.Open(path)
	if err != nil {
		return elf.EM_NONE, ""
	}
	defer file.Close()
	for _, segment := range file.Progs {
		if segment.Type != elf.PT_INTERP {
			continue
		}
		text, _ := io.ReadAll(io.LimitReader(segment.Open(), headerSize))
		if name, _, whole := strings.Cut(string(text), "\x00"); whole {
			loader = name
		}
	}
	return file.Machine, loader
}
