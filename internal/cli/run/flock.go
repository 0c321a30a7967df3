package run

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/permit"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// People write command lines as for flock, which needs no --, nests, and has more flags. This file
// tells them what to write instead.

var errNoDash = cli.Usagef("put -- between the keys and the command: redlock run KEY... -- COMMAND [ARG...]")

// checkNesting refuses redlock run A redlock run B -- job, which would lock "redlock" and "run" for
// all such jobs.
func checkNesting(keys []string) error {
	own := make([]string, 0, len(keys))
	for i := 0; i < len(keys); i++ {
		program := strings.TrimSuffix(filepath.Base(keys[i]), ".exe")
		if program == "redlock" && i+1 < len(keys) && keys[i+1] == "run" {
			i++
		} else {
			own = append(own, keys[i])
		}
	}
	if len(own) == len(keys) {
		return nil
	}
	return cli.Usagef(`"redlock" and "run" would be locked as keys: one run takes all keys, as in redlock run %s -- COMMAND`,
		cli.Excerpt(strings.Join(own, " ")))
}

// checkCount refuses -n 3 KEY, which is how consul lock limits the number of holders. Here it would
// lock "3" for all such jobs. Several numbers are keys, such as those of accounts.
func (f *flags) checkCount(keys []string) error {
	var numbers []int
	for _, key := range keys {
		if n, err := strconv.Atoi(key); err == nil {
			numbers = append(numbers, n)
		}
	}
	if !f.nonblock || len(keys) == 1 || len(numbers) != 1 || numbers[0] < 1 || numbers[0] > permit.Most {
		return nil
	}
	return cli.Usagef("-n means --nonblock and takes no number: to let %d commands run at once, give --permits %[1]d. "+
		"If %[1]d is a key, write --wait 0 for -n", numbers[0])
}

// requireDash has cmd ask for the -- when it stumbles over what is probably a flag of the user's
// command, as in run k ls -l. line is the whole command line.
func requireDash(cmd *cobra.Command, line []string) {
	// NArg counts the arguments parsed so far.
	inCommand := func() bool { return cmd.Flags().NArg() > 1 && !slices.Contains(line, "--") }
	cmd.InitDefaultHelpFlag()
	help := cmd.Flag("help")
	help.Value = helpValue{help.Value, inCommand}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if inCommand() {
			return errNoDash
		}
		// The lead command is not like flock.
		if flag, instead := insteadOf(err); instead != "" && cmd.Flag("wait") != nil {
			return cli.Usagef("flock's flag %s does not exist here: %s", flag, instead)
		}
		return cmd.Parent().FlagErrorFunc()(cmd, err)
	})
}

// helpValue refuses a -h that belongs to the user's command. Otherwise run k df -h would run
// nothing, and exit with 0.
type helpValue struct {
	pflag.Value
	inCommand func() bool
}

func (h helpValue) Set(text string) error {
	if h.inCommand() {
		return errNoDash
	}
	return h.Value.Set(text)
}

// insteadOf returns the flag that an error is about, and what replaces it if it is one of flock's.
func insteadOf(err error) (flag, instead string) {
	switch flag = cli.UnknownFlag(err); flag {
	case "-x", "-e", "--exclusive":
		instead = "leave it out, because a lock is exclusive unless you give -s"
	case "--timeout":
		instead = "give --wait (-w) to limit the wait for the lock, or --max-hold to limit the command"
	case "--nb", "--nonblocking":
		instead = "give -n or --nonblock"
	case "-c", "--command":
		instead = "write redlock run KEY -- sh -c 'COMMAND'"
	case "-u", "--unlock":
		instead = "run releases the lock when the command ends"
	case "-o", "--close":
		instead = "leave it out, because the command inherits no descriptor of the lock"
	case "-F", "--no-fork":
		instead = "leave it out, because redlock has to stay and renew the lock"
	case "--verbose":
		instead = "leave it out; on a terminal, run shows what it waits for"
	}
	return flag, instead
}
