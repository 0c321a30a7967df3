package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
)

// A goPackage has the fields of "go list -json" that locate a package.
type goPackage struct {
	Dir    string
	Module *goModule // nil for the standard library
}

type goModule struct {
	Path, Dir string
	Main      bool
}

// linked returns the packages in the platform's binary that are not ours.
func (p platform) linked() ([]goPackage, error) {
	out, err := p.goCommand("list", "-deps", "-json=Dir,Module", commandPackage)
	if err != nil {
		return nil, err
	}
	// A package's own Root will not do: for one that Go vendors, it can be that of our module of the
	// same name.
	goRoot, err := p.goCommand("env", "GOROOT")
	if err != nil {
		return nil, err
	}
	var packages []goPackage
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var pkg goPackage
		if err := decoder.Decode(&pkg); err != nil {
			return nil, err
		}
		if pkg.Module == nil {
			// Package managers move GOROOT's own licence away. This copy has the same text.
			pkg.Dir = filepath.Join(string(bytes.TrimSpace(goRoot)), "src", "vendor", "golang.org", "x", "net")
			pkg.Module = &goModule{Path: "go", Dir: pkg.Dir}
		}
		if !pkg.Module.Main {
			packages = append(packages, pkg)
		}
	}
	return packages, nil
}

var licenceName = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)(\.txt|\.md|-\w+)?$`)

// licences returns the licence files from each package's directory up to the top of its module.
// Modules bundle code from others, whose licences lie beside that code.
func licences(packages []goPackage) ([]file, error) {
	found := map[string]file{}
	for _, pkg := range packages {
		dir, err := filepath.Rel(pkg.Module.Dir, pkg.Dir)
		if err != nil {
			return nil, err
		}
		files, err := pkg.Module.licencesAbove(filepath.ToSlash(dir))
		if err != nil {
			return nil, err
		}
		if len(files) == 0 {
			return nil, fmt.Errorf("%s has no licence file, so its code cannot be shipped",
				pkg.Module.Dir)
		}
		for _, f := range files {
			found[f.name] = f
		}
	}
	return slices.Collect(maps.Values(found)), nil
}

// licencesAbove returns the licence files in a directory of the module, and in its parents.
func (m goModule) licencesAbove(dir string) ([]file, error) {
	var files []file
	for ; ; dir = path.Dir(dir) {
		entries, err := os.ReadDir(filepath.Join(m.Dir, dir))
		if err != nil {
			return nil, err
		}
		for _, entry := range entries {
			if entry.IsDir() || !licenceName.MatchString(entry.Name()) {
				continue
			}
			text, err := os.ReadFile(filepath.Join(m.Dir, dir, entry.Name()))
			if err != nil {
				return nil, err
			}
			files = append(files, file{path.Join("licenses", m.Path, dir, entry.Name()), 0o644, text})
		}
		if dir == "." {
			return files, nil
		}
	}
}
