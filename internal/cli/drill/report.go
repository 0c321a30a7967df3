package drill

import (
	"errors"
	"io"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/redlocktest"
	"github.com/redlock/redlock/redlocktest/report"
	"github.com/spf13/cobra"
)

// newReport makes the command redlock report.
func newReport() *cobra.Command {
	var out, title string
	cmd := &cobra.Command{
		Use:   "report HISTORY... -o FILE",
		Short: "Draw recorded histories as a web page",
		Long: `Report draws histories as one web page, which needs no network. A drill writes a history with
--history, and a test with redlocktest.OpenHistory. Report also checks the histories. If one
breaks a rule, the page begins with that, and the exit code is 1.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, paths []string) error {
			if out == "" {
				return cli.Usagef("name the file to write with -o FILE")
			}
			h, err := redlocktest.ReadHistory(paths...)
			if err != nil {
				return cli.Usagef("%v", err)
			}
			broken := errors.Join(h.CheckExclusive(), h.CheckFences(), h.CheckStore(), h.CheckClean())
			err = writeFile(out, func(w io.Writer) error { return report.Write(w, h, report.Options{Title: title, Err: broken}) })
			if err != nil {
				return cli.Exitf(cli.ExitIncomplete, "%v", err)
			}
			if broken != nil {
				return cli.Exitf(cli.ExitFailed, "the history breaks a rule: see the top of %s", out)
			}
			return nil
		},
	}
	cmd.Flags().StringVarP(&out, "output", "o", "", "write the page to `FILE`")
	cmd.Flags().StringVar(&title, "title", "History", "the page's heading")
	return cmd
}
