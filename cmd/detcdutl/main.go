// Command detcdutl is the offline tool for data directories, snapshots and backups. Package
// offlinedir does most of the work. Commands that etcdutl also has use its flags and output.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/version"
	"go.uber.org/zap"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/internal/build"
	"github.com/detcd/detcd/netio/server/capacity"
)

// Exit codes. They match etcdutl's where it has them.
const (
	exitError      = 1
	exitDamaged    = 2 // verify or wal dump found corruption
	exitBadFeature = 4 // unsupported output format
	exitBadArgs    = 128
)

// exitCodeError is an error with a specific exit code.
type exitCodeError struct {
	code int
	error
}

func (e exitCodeError) Unwrap() error { return e.error }

func main() {
	capacity.NewMemory(0, 0, zap.NewNop()) // keeps the heap below the container's memory limit
	var out io.Writer = os.Stdout
	if isatty.IsTerminal(os.Stdout.Fd()) {
		out = show.Escaped(out)
	}
	root := rootCommand(strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe"), out)
	err := root.Execute()
	if err == nil {
		return
	}
	fmt.Fprintln(os.Stderr, "Error:", show.EscapeLines(err.Error()))
	os.Exit(exitCode(err))
}

func exitCode(err error) int {
	if codeErr := (exitCodeError{}); errors.As(err, &codeErr) {
		return codeErr.code
	}
	return exitError
}

// printer prints results in the format of --write-out.
type printer struct {
	out    io.Writer
	format string
}

func (p *printer) print(a show.Printable) error {
	formatter, ok := show.New(p.out, show.Options{Format: p.format})
	if !ok {
		return exitCodeError{exitBadFeature, errors.New("unsupported output format")}
	}
	err := formatter.Print(a)
	if formatErr := (show.ErrFormat{}); errors.As(err, &formatErr) {
		return exitCodeError{exitBadFeature, err}
	}
	return err
}

// rootCommand returns the command tree.
func rootCommand(name string, out io.Writer) *cobra.Command {
	cobra.EnablePrefixMatching = true // as in etcdutl
	root := &cobra.Command{
		Use:           name,
		Short:         "Offline tool for detcd data directories, snapshots, backups and certificates.",
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	p := &printer{out: out}
	flags := root.PersistentFlags()
	flags.StringVarP(&p.format, "write-out", "w", "simple", "set the output format (fields, json, protobuf, simple, table)")
	flags.Duration("timeout", 0, "ignored (etcdutl compatibility); a locked directory fails "+
		"immediately")
	// This fails only for an unknown flag.
	_ = root.RegisterFlagCompletionFunc("write-out", cobra.FixedCompletions(show.Formats, cobra.ShellCompDirectiveDefault))
	root.AddCommand(
		verifyCommand(p), walCommand(p), hashKVCommand(p), recoverCommand(out), restoreCommand(p), snapshotCommand(p),
		backupCommand(p), importCommand(out), exportCommand(out), setAsideCommand(out), certsCommand(out),
		defragCommand(out), migrateCommand(out), versionCommand(out), completionCommand(name, out),
	)
	for _, c := range root.Commands() {
		if c.HasSubCommands() { // cobra refuses an unknown one only if its parent can run
			c.Args = cobra.NoArgs
			c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
		}
	}
	return root
}

func versionCommand(out io.Writer) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.NoArgs,
		Run: func(*cobra.Command, []string) {
			fmt.Fprintln(out, "etcdutl version:", version.Version)
			fmt.Fprintln(out, "API version:", version.APIVersion)
			fmt.Fprintf(out, "detcd version: %s, commit %s\n", build.Version, build.Commit())
		},
	}
}

func completionCommand(name string, out io.Writer) *cobra.Command {
	shells := map[string]func(*cobra.Command) error{
		"bash":       func(root *cobra.Command) error { return root.GenBashCompletion(out) },
		"zsh":        func(root *cobra.Command) error { return root.GenZshCompletion(out) },
		"fish":       func(root *cobra.Command) error { return root.GenFishCompletion(out, true) },
		"powershell": func(root *cobra.Command) error { return root.GenPowerShellCompletionWithDesc(out) },
	}
	return &cobra.Command{
		Use:   "completion [bash|zsh|fish|powershell]",
		Short: "Generate a shell completion script",
		Long: fmt.Sprintf("Generate a shell completion script. For bash:\n\n  "+
			"source <(%s completion bash)", name),
		DisableFlagsInUseLine: true,
		ValidArgs:             []string{"bash", "zsh", "fish", "powershell"},
		Args:                  cobra.MatchAll(cobra.ExactArgs(1), cobra.OnlyValidArgs),
		RunE:                  func(cmd *cobra.Command, args []string) error { return shells[args[0]](cmd.Root()) },
	}
}
