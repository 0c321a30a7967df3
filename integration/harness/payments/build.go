package payments

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Build compiles the service from the repository at root into dir, and returns its path.
func Build(root, dir string, flags ...string) (string, error) {
	binary := filepath.Join(dir, "payments")
	cmd := exec.Command("go", append([]string{"build", "-buildvcs=false", "-ldflags=-s -w", "-o", binary}, flags...)...)
	cmd.Dir = filepath.Join(root, "examples/payments")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w: %s", err, out)
	}
	return binary, nil
}

// BuildWithoutFence is Build with testdata/unfenced in place of the package fencesql. So the
// service needs no unsafe flag.
func BuildWithoutFence(root, dir string) (string, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return "", err
	}
	replace := map[string]string{}
	// If a file is missed, the build fails.
	files, _ := filepath.Glob(filepath.Join(root, "fencesql/*.go"))
	for _, file := range files {
		replace[file] = ""
	}
	replace[filepath.Join(root, "fencesql/unfenced.go")] = filepath.Join(root, "integration/harness/payments/testdata/unfenced/fencesql.go")
	text, _ := json.Marshal(map[string]any{"Replace": replace}) // strings always encode
	overlay := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(overlay, text, 0o600); err != nil {
		return "", err
	}
	return Build(root, dir, "-overlay", overlay)
}
