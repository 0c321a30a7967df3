package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// hash returns a line for each file, with a hash of its code.
func (c checkout) hash(names []string) (lines []string, err error) {
	for _, name := range names {
		text, err := os.ReadFile(filepath.Join(string(c), name))
		switch {
		case errors.Is(err, fs.ErrNotExist): // git lists a deleted file until the deletion is staged
		case err != nil:
			return nil, err
		default:
			lines = append(lines, fmt.Sprintf("file %s %.8x", name, sha256.Sum256(code(name, text))))
		}
	}
	return lines, nil
}

var (
	// luaComment also matches strings, so that dashes within them are passed over. The scripts have no long strings or block comments.
	luaComment = regexp.MustCompile(`('(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*")|[ \t]*--.*`)
	// shellComment matches only whole lines. Elsewhere it takes a parser to tell a comment from a pattern or a parameter's length.
	shellComment = regexp.MustCompile(`(?m)^[ \t]*#( .*)?$`)
	codeBlock    = regexp.MustCompile("(?ms)^```.*?^```|^    [^\n]*")
	emptyLines   = regexp.MustCompile(`\n\n+`)
	// meaningful matches the comments that the compiler or go test reads.
	meaningful = regexp.MustCompile(`^//go:|(?i)^//\s*(unordered )?output:`)
)

// code returns Go, Lua, a shell script or a transcript without its comments, and the code blocks of a Markdown file. Any other file is
// returned whole.
func code(name string, text []byte) []byte {
	switch {
	case filepath.Ext(name) == ".go":
		return goCode(text)
	case filepath.Ext(name) == ".lua":
		text = luaComment.ReplaceAll(text, []byte("$1"))
	case filepath.Ext(name) == ".md":
		return bytes.Join(codeBlock.FindAll(text, -1), []byte("\n"))
	case bytes.HasPrefix(text, []byte("#!")), filepath.Dir(name) == "internal/protocol/testdata":
		text = shellComment.ReplaceAll(text, nil)
	default:
		return text
	}
	return bytes.TrimSpace(emptyLines.ReplaceAll(text, []byte("\n")))
}

// goCode returns the tokens of a Go file. Of its comments it keeps the directives, and the expected output of examples.
func goCode(text []byte) (tokens []byte) {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(text)), text, nil, scanner.ScanComments)
	inOutput := false
	for {
		_, kind, literal := s.Scan()
		switch {
		case kind == token.EOF:
			return tokens
		case kind != token.COMMENT:
			inOutput = false
		case meaningful.MatchString(literal):
			inOutput = !strings.HasPrefix(literal, "//go:")
		case !inOutput:
			continue
		}
		tokens = fmt.Appendf(tokens, "%v %q\n", kind, literal)
	}
}
