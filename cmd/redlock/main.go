// Command redlock runs a command under a lock, inspects locks and nodes, and shows in drills what locks do when nodes fail.
package main

import (
	"os"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/cli/admin"
	"github.com/redlock/redlock/internal/cli/drill"
	"github.com/redlock/redlock/internal/cli/run"
)

func main() {
	os.Exit(cli.Execute(os.Args[1:], os.Stdout, os.Stderr, run.Commands, admin.Commands, drill.Commands))
}
