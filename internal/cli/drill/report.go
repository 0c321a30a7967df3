package drill

import (
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/report"
	"github.com/redlock/redlock/redlocktest"
	"github.com/spf13/cobra"
)

// newReport makes the command redlock report.
func newReport(log *cli.Logger) *cobra.Command {
	var out, title string
	cmd := &cobra.Command{
		Use:   "report HISTORY... -o FILE",
		Short: "Draw recorded histories as a web page",
		Long: `Report draws histories as one web page, which needs no network. A drill writes a
history with --history, and a test with redlocktest.OpenHistory. Report reads up
to 2 GiB of histories. It needs up to about 15 times their size in memory, and
more if their lines are shorter than those of a drill.

If they show two owners, a decreasing fencing token, a lost update or an
orphaned key, the page begins with that, and the exit code is 1.`,
		Example: `  redlock report history.jsonl -o page.html`,
		Args:    cobra.MinimumNArgs(1),
		RunE:    func(_ *cobra.Command, paths []string) error { return runReport(paths, out, title, log) },
	}
	cmd.Flags().StringVarP(&out, "output", "o", "", "write the page to `FILE`")
	cmd.Flags().StringVar(&title, "title", "History", "the page's heading")
	return cmd
}

// runReport checks the histories at paths, and writes their page to out.
func runReport(paths []string, out, title string, log *cli.Logger) error {
	// 1. Refuse what would destroy a history, or check nothing.
	if out == "" {
		return cli.Usagef("name the file to write with -o FILE")
	}
	for _, path := range paths {
		if err := checkApart(namedFile{"-o", out}, namedFile{"the history", path}); err != nil {
			return err
		}
	}
	if isHistory(out) {
		return cli.Usagef("-o %s is a history, and the page would overwrite it: name another file", out)
	}
	h, err := redlocktest.ReadHistory(distinct(paths)...)
	if err != nil {
		return cli.Usagef("%s", strings.TrimPrefix(err.Error(), "redlocktest: "))
	}
	sum := h.Summary()
	if sum.Records == 0 {
		return cli.Usagef("there are no records in %s: give a file from drill --history or redlocktest.OpenHistory", strings.Join(paths, ", "))
	}

	// 2. Check and draw.
	opts := report.Options{Title: title, Err: errors.Join(h.CheckExclusive(), h.CheckFences(), h.CheckStore(), h.CheckClean())}
	if sum.Acquired == 0 && opts.Err == nil {
		opts.Unfinished = "no lock was acquired, so there is nothing to check"
		log.Printf("%s", opts.Unfinished)
	}
	if err := writeFile(out, func(w io.Writer) error { return report.Write(w, h, opts) }); err != nil {
		return cli.Exitf(cli.ExitIncomplete, "%v", err)
	}
	if opts.Err != nil {
		return cli.Exitf(cli.ExitFailed, "the history breaks a rule: see the top of %s", out)
	}
	return nil
}

// distinct returns the first path to each file. The records of a file that is read twice would
// break the rules.
func distinct(paths []string) (kept []string) {
	var seen []os.FileInfo
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			if slices.ContainsFunc(seen, func(s os.FileInfo) bool { return os.SameFile(s, info) }) {
				continue
			}
			seen = append(seen, info)
		}
		kept = append(kept, path)
	}
	return kept
}

// isHistory returns whether path is a regular file that begins with a record, as the first of "-o
// *.jsonl" does.
func isHistory(path string) bool {
	const begin = `{"at":`
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return false
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	head, _ := io.ReadAll(io.LimitReader(f, int64(len(begin))))
	return string(head) == begin
}
