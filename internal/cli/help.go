package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Manual is the address of the page that has the details which the help leaves out.
const Manual = "https://github.com/redlock/redlock/blob/main/docs/command.md"

// FlagGroup is a heading in a command's help, and the flags under it.
type FlagGroup struct {
	Heading string
	Names   string // separated by spaces
}

// GroupFlags makes the help of cmd list its flags in these groups, which must name all of them.
// Names that cmd lacks are skipped, so that commands can share their groups.
func GroupFlags(cmd *cobra.Command, groups []FlagGroup) {
	cmd.SetHelpFunc(func(*cobra.Command, []string) {
		showSwitchesBare(cmd)
		var flags strings.Builder
		for _, group := range groups {
			set := &pflag.FlagSet{SortFlags: false}
			for name := range strings.FieldsSeq(group.Names) {
				if f := cmd.Flag(name); f != nil {
					set.AddFlag(f)
				}
			}
			fmt.Fprintf(&flags, "\n%s:\n%s", group.Heading, set.FlagUsages())
		}
		printHelp(cmd, flags.String())
	})
}

// putExamplesFirst has the help of each command begin with its examples. cobra would print them
// after the description.
func putExamplesFirst(root *cobra.Command) {
	standard := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		showSwitchesBare(cmd)
		if !cmd.HasExample() {
			standard(cmd, args)
			return
		}
		printHelp(cmd, "\nFlags:\n"+cmd.Flags().FlagUsages())
	})
}

// showSwitchesBare keeps pflag from printing [=true|false] after each switch, by hiding the method
// by which it recognises one. The flags must have been parsed.
func showSwitchesBare(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "bool" {
			f.Value = struct{ pflag.Value }{f.Value}
		}
	})
}

func printHelp(cmd *cobra.Command, flags string) {
	fmt.Fprintf(cmd.OutOrStdout(), "Usage:\n  %s\n\nExamples:\n%s\n\n%s\n%s",
		cmd.UseLine(), cmd.Example, cmd.Long, flags)
}
