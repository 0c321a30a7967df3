// Redlock runs a program under a distributed lock, as flock does on one host. The lock is kept on
// Redis servers, the nodes, and is held when a majority of them has granted it. The command also
// lets operators examine locks and servers, including those of services that use the Go library
// [github.com/redlock/redlock].
//
// # Installation
//
//	go install github.com/redlock/redlock/cmd/redlock@latest
//
// Without Go, [download] a binary.
//
// # Examples
//
// Name the nodes, and run a job under the lock "nightly-report". Redlock waits for the lock, renews
// it while the job runs, and ends the job if the lock is lost:
//
//	export REDLOCK_NODES=10.0.0.1:6379,10.0.0.2:6379,10.0.0.3:6379
//	redlock run nightly-report -- ./report.sh
//
// Run a daily job on only one of the hosts that start it. The lock stays for 20 hours, and the
// other hosts exit with 0:
//
//	redlock run -E 0 --once 20h --max-hold 12h daily-backup -- ./backup.sh
//
// # Commands
//
//	run         run a program under a lock
//	lead        run a program on one host, while the others stand by
//	list        show who holds which locks
//	inspect     show one lock and its waiters
//	release     revoke a stuck lock
//	ready       check that nodes vote, in a rolling restart or a readiness probe
//	doctor      say why a node has no vote, and what to do
//	init        let new servers grant locks at once
//	drill       inject faults and check the guarantees
//	report      plot the history of a drill or a test as a web page
//	completion  print a completion script for a shell
//
// "redlock COMMAND --help" is the reference for flags, defaults and exit codes. The [manual]
// explains each task, and the [recipes] have examples for cron, Kubernetes, systemd and Terraform.
//
// [download]: https://github.com/redlock/redlock/blob/main/docs/command.md#install
// [manual]: https://github.com/redlock/redlock/blob/main/docs/command.md
// [recipes]: https://github.com/redlock/redlock/blob/main/docs/recipes.md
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
