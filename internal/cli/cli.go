// Package cli runs redlock's command line, and has what its commands share: exit codes, messages
// and the list of nodes. The commands are in the packages run, admin and drill, which do not depend
// on each other.
package cli

import (
	"errors"
	"io"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// The library's defaults. All clients of the nodes must have the same guard and failover time.
const (
	DefaultTTL      = 30 * time.Second
	DefaultGuard    = 30 * time.Second
	DefaultFailover = 15 * time.Second
	DefaultPrefix   = "lock:"
)

// Streams are a command's input and output.
type Streams struct {
	Args []string // the whole command line, without the program's name
	In   *os.File
	Out  io.Writer
	Log  *Logger // writes to stderr
}

// Group makes the commands of one package.
type Group func(Streams) []*cobra.Command

// Execute runs one command line and returns its exit code. Any error but an ExitError means wrong
// arguments or configuration.
func Execute(args []string, stdout, stderr io.Writer, groups ...Group) int {
	log := newLogger(stderr)
	defer log.Flush(flushTimeout)
	if log.OnTerminal() {
		stdout = sharedOutput{stdout, log}
	}
	root := newRoot()
	for _, commands := range groups {
		root.AddCommand(commands(Streams{args, os.Stdin, stdout, log})...)
	}
	for _, cmd := range root.Commands() {
		cmd.Flags().VisitAll(acceptSeconds)
	}
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.Execute()
	log.EndWait()
	if err == nil {
		return ExitOK
	}
	exit := &ExitError{ExitUsage, Reason(err)}
	errors.As(err, &exit)
	switch {
	case exit.text == "":
	case exit.Code == ExitUsage:
		log.Printf("%s", withExcerpts(exit.text, args))
	default:
		log.Printf("%s", exit.text)
	}
	return exit.Code
}

// UnknownFlag returns the flag that an error of pflag calls unknown, as -a or --all, or else "".
func UnknownFlag(err error) string {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	switch {
	case !ok:
		return ""
	case unknown.GetSpecifiedShortnames() != "":
		return "-" + unknown.GetSpecifiedName()
	}
	return "--" + unknown.GetSpecifiedName()
}

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:   "redlock",
		Short: "Locks across independent Redis servers",
		Long: `redlock takes locks across independent Redis servers, the nodes. You own a lock
if a majority of the nodes grants it.

  export REDLOCK_NODES=10.0.0.1:6379,10.0.0.2:6379,10.0.0.3:6379
  redlock doctor
  redlock run nightly-report -- ./report.sh
  redlock list

To try it without Redis, run "redlock drill". For tab completion in bash, zsh,
fish or powershell, see "redlock completion --help".`,
		Version: Version(),
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return nil
			}
			text := "see redlock --help"
			if like := cmd.SuggestionsFor(args[0]); len(like) > 0 {
				text = "did you mean " + strings.Join(like, " or ") + "?"
			}
			return Usagef("there is no command %q: %s", args[0], text)
		},
		SuggestionsMinimumDistance: 2,
		SilenceUsage:               true,
		SilenceErrors:              true,
		CompletionOptions:          cobra.CompletionOptions{HiddenDefaultCmd: true},
		RunE:                       func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if cmd == root && cmd.Flags().NArg() > 0 {
			// The flag belongs to a command that we do not have.
			return cmd.ValidateArgs(cmd.Flags().Args())
		}
		// pflag would repeat the whole argument, whose rest may be a password, as in -aSECRET.
		if flag := UnknownFlag(err); flag != "" {
			return Usagef("unknown flag: %s; see %s --help", flag, cmd.CommandPath())
		}
		return Usagef("%s; see %s --help", err, cmd.CommandPath())
	})
	putExamplesFirst(root)
	return root
}

// Version returns the version of the module that was built.
func Version() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		return info.Main.Version
	}
	return "(unknown)"
}
