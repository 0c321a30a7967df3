package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// checkout is the root directory of a git working tree.
type checkout string

// source returns some inputs of a target, a line for each. It fails if it finds none, so that a renamed file is not silently left out.
type source func(checkout) ([]string, error)

// files are those that match git's pathspecs.
func files(pathspecs ...string) source {
	return func(c checkout) ([]string, error) {
		found, err := c.find(pathspecs...)
		if err != nil {
			return nil, err
		}
		return c.hash(found)
	}
}

// names is like files, but ignores the contents.
func names(pathspecs ...string) source {
	return func(c checkout) ([]string, error) {
		found, err := c.find(pathspecs...)
		for i, name := range found {
			found[i] = "name " + name
		}
		return found, err
	}
}

// filesWith are the files that have a line with the regular expression.
func filesWith(pattern string, pathspecs ...string) source {
	return func(c checkout) ([]string, error) {
		found, err := c.grep(pattern, pathspecs...)
		if err != nil {
			return nil, err
		}
		return c.hash(found)
	}
}

// packagesWith is like filesWith, but adds the other files of their packages, without the tests.
func packagesWith(pattern string, pathspecs ...string) source {
	return func(c checkout) ([]string, error) {
		found, err := c.grep(pattern, pathspecs...)
		if err != nil {
			return nil, err
		}
		for i, name := range found {
			found[i] = ":(glob)" + path.Join(path.Dir(name), "*.go")
		}
		return files(append(found, ":!*_test.go")...)(c)
	}
}

// recipe is the commands that make would run.
func recipe(args []string) source {
	return func(c checkout) ([]string, error) {
		// These variables would bring in the time, the checkout's path, and the way in which we were started.
		out, err := c.run(".", "make", slices.Concat([]string{"-n", "--no-print-directory", "OUT=/out", "CURDIR=.", "CI="}, args)...)
		return []string{fmt.Sprintf("recipe %q", out)}, err
	}
}

// program is what goes into packages of the module in dir.
func program(dir string, patterns ...string) source {
	return func(c checkout) ([]string, error) { return c.build(dir, patterns...) }
}

// tests is what goes into the tests of these packages, and their testdata.
func tests(dir string, patterns ...string) source {
	return func(c checkout) ([]string, error) { return c.build(dir, append([]string{"-test"}, patterns...)...) }
}

// testsWith is tests for the packages of the root module that have a line with the regular expression.
func testsWith(pattern string) source {
	return func(c checkout) ([]string, error) {
		found, err := c.grep(pattern, "*_test.go", ":!integration")
		if err != nil {
			return nil, err
		}
		for i, name := range found {
			found[i] = "./" + path.Dir(name)
		}
		return tests(".", found...)(c)
	}
}

// realTimeTests is tests for the packages that integration/test.sh runs by default. Some of them are modules of their own.
func realTimeTests(c checkout) ([]string, error) {
	out, err := c.run("integration", "./test.sh", "-list")
	if err != nil {
		return nil, err
	}
	var sources []source
	for dir := range strings.FieldsSeq(out) {
		sources = append(sources, tests(path.Join("integration", dir), "."))
	}
	return gather(c, sources)
}

// goPackage is the part of the output of go list that we use.
type goPackage struct {
	Dir                           string
	GoFiles, CgoFiles, EmbedFiles []string
	ForTest                       string
	DepOnly                       bool
	Module                        *struct{ Path, Version, GoVersion string } // nil in the standard library
}

// build returns the files of the checkout that the go command would compile or embed, and the versions of the modules outside it.
func (c checkout) build(dir string, args ...string) ([]string, error) {
	root, err := filepath.Abs(string(c))
	if err != nil {
		return nil, err
	}
	out, err := c.run(dir, "go", append([]string{"list", "-deps", "-json=Dir,GoFiles,CgoFiles,EmbedFiles,ForTest,DepOnly,Module"}, args...)...)
	if err != nil {
		return nil, err
	}
	var modules, own []string
	for decoder := json.NewDecoder(strings.NewReader(out)); decoder.More(); {
		var p goPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, err
		}
		if p.Module == nil {
			continue
		}
		inside, _ := filepath.Rel(root, p.Dir)
		if !filepath.IsLocal(inside) {
			modules = append(modules, "module "+p.Module.Path+" "+p.Module.Version)
			continue
		}
		modules = append(modules, "module "+p.Module.Path+" go "+p.Module.GoVersion)
		for _, name := range slices.Concat(p.GoFiles, p.CgoFiles, p.EmbedFiles) {
			if filepath.IsLocal(name) { // the main function of a test is in the build cache
				own = append(own, filepath.Join(inside, name))
			}
		}
		if p.ForTest != "" && !p.DepOnly {
			data, _ := c.find(filepath.Join(inside, "testdata")) // most packages have none
			own = append(own, data...)
		}
	}
	hashes, err := c.hash(own)
	return append(modules, hashes...), err
}

// find returns the files that git has or would add. Each pathspec must match one.
func (c checkout) find(pathspecs ...string) ([]string, error) {
	return c.git(slices.Concat([]string{"ls-files", "-z", "--cached", "--others", "--exclude-standard", "--error-unmatch", "--"}, pathspecs)...)
}

func (c checkout) grep(pattern string, pathspecs ...string) ([]string, error) {
	return c.git(slices.Concat([]string{"grep", "-z", "--untracked", "--files-with-matches", "-E", pattern, "--"}, pathspecs)...)
}

// git returns the names of files that a command prints.
func (c checkout) git(args ...string) ([]string, error) {
	out, err := c.run(".", "git", args...)
	return strings.FieldsFunc(out, func(r rune) bool { return r == 0 }), err
}

// run returns the output of a command in a directory of the checkout.
func (c checkout) run(dir, name string, args ...string) (string, error) {
	var complaint bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Stderr = filepath.Join(string(c), dir), &complaint
	cmd.Env = append(cmd.Environ(), "MAKEFLAGS=", "MAKELEVEL=")
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, &complaint)
	}
	return string(out), nil
}
