package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// Manual is the address of the page that has the details which the help leaves out.
const Manual = "https://github.com/redlock/redlock/blob/main/docs/command.md"

// putExamplesFirst has the help of each command begin with its examples. cobra would print them after the description.
func putExamplesFirst(root *cobra.Command) {
	standard := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if !cmd.HasExample() {
			standard(cmd, args)
			return
		}
		flags := strings.ReplaceAll(cmd.Flags().FlagUsages(), " (default )", "") // older versions of pflag print the default that acceptSeconds empties
		fmt.Fprintf(cmd.OutOrStdout(), "Usage:\n  %s\n\nExamples:\n%s\n\n%s\n\nFlags:\n%s", cmd.UseLine(), cmd.Example, cmd.Long, flags)
	})
}
