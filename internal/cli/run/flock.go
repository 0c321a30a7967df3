package run

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/lazy"
	"github.com/redlock/redlock/internal/permit"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// People write command lines as for flock, which needs no --, nests, and has more flags, or as for
// consul lock. This file tells them what to write instead.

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
	return cli.Usagef(takesNoCount+". If %[1]v is a key, write --wait 0 for -n", numbers[0])
}

const takesNoCount = "-n means --nonblock and takes no number: to limit the commands that run at once, give --permits %v instead"

var attachedCount = lazy.Regexp(`^--?n=?([1-9]\d{0,8})$`)

// checkAttachedCount is checkCount for -n=3 in a whole command line. pflag takes -n=1 for true.
func checkAttachedCount(line []string) error {
	for _, arg := range line {
		if arg == "--" {
			break
		}
		if parts := attachedCount().FindStringSubmatch(arg); parts != nil {
			return cli.Usagef(takesNoCount, parts[1])
		}
	}
	return nil
}

// explainHabits has cmd explain the flags of flock and Consul. It asks for the -- when it stumbles
// over what is probably a flag of the user's command, as in run k ls -l. line is the whole command
// line.
func explainHabits(cmd *cobra.Command, line []string) {
	// NArg counts the arguments parsed so far.
	inCommand := func() bool { return cmd.Flags().NArg() > 1 && !slices.Contains(line, "--") }
	isLikeFlock := cmd.Flag("nonblock") != nil // lead is not
	cmd.InitDefaultHelpFlag()
	help := cmd.Flag("help")
	help.Value = helpValue{help.Value, inCommand}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if inCommand() {
			return errNoDash
		}
		usual := cmd.Parent().FlagErrorFunc()(cmd, err)
		if !isLikeFlock {
			return usual
		}
		return cmp.Or(checkAttachedCount(line), explainFlocksFlag(err), usual)
	})
	if isLikeFlock {
		cmd.Args = cobra.MatchAll(cmd.Args, func(*cobra.Command, []string) error { return checkAttachedCount(line) })
	}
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

// flocksLetters matches the rest of an argument with flock's short flags. Consul's flags have one
// dash, too, and the e of its -shell is not flock's.
var flocksLetters = lazy.Regexp(`^[sxenuoF]*(c|[wE][\d.]*)?$`)

// explainFlocksFlag says what replaces an unknown flag; nil if it is none of flock's.
func explainFlocksFlag(err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); !ok || !flocksLetters().MatchString(unknown.GetSpecifiedShortnames()) {
		return nil
	}
	var instead string
	switch cli.UnknownFlag(err) {
	case "-x", "-e", "--exclusive":
		instead = "leave it out, because a lock is exclusive unless you give -s"
	case "--timeout":
		instead = "give --wait (-w) to limit the wait, and -E 1 for flock's exit code. --max-hold limits the command"
	case "--nb", "--nonblocking":
		instead = "give -n or --nonblock, and -E 1 for flock's exit code"
	case "-c", "--command":
		instead = "write redlock run KEY -- sh -c 'COMMAND', or name your $SHELL, which flock uses, instead of sh"
	case "-u", "--unlock":
		instead = "the lock lasts until the job has ended, so run only the part that needs the lock under redlock"
	case "-o", "--close":
		instead = "leave it out, and start what must not keep the lock with setsid -f nohup PROGRAM >>LOG 2>&1"
	case "-F", "--no-fork":
		instead = "leave it out, because redlock has to stay and renew the lock; it passes signals on"
	case "--verbose":
		instead = "leave it out; on a terminal, run shows what it waits for"
	default:
		return nil
	}
	return cli.Usagef("flock's flag %s does not exist here: %s", cli.UnknownFlag(err), instead)
}
