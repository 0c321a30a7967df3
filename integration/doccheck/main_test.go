// Package doccheck tests the links, names, examples and commands of the manual against the whole
// repository. Run it with -count=1: Go's test cache does not see changes outside this module.
package doccheck

import (
	"log"
	"os"
	"testing"
)

func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil {
		log.Fatal(err)
	}
	m.Run()
}
