package main

import (
	"fmt"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.etcd.io/etcd/api/v3/version"

	"github.com/detcd/detcd/internal/build"
)

// Command groups in the help.
const (
	groupKV          = "kv"
	groupMaintenance = "maintenance"
	groupConcurrency = "concurrency"
	groupAuth        = "auth"
	groupUtility     = "utility"
)

// enablePrefixMatching allows abbreviations such as `etcdctl mem li`.
var enablePrefixMatching = sync.OnceFunc(func() { cobra.EnablePrefixMatching = true })

func (a *app) rootCommand() *cobra.Command {
	enablePrefixMatching()
	root := &cobra.Command{
		Use: a.name,
		Short: "Command-line client for detcd. All commands except top, events, du, find, blame, " +
			"report and follow also work with etcd.",
		// Cobra has accepted the arguments by now. app.run prints later errors.
		PersistentPreRun: func(cmd *cobra.Command, _ []string) {
			cmd.SilenceUsage, cmd.Root().SilenceErrors = true, true
		},
	}
	a.global.register(root.PersistentFlags())
	// The options command lists the global flags instead.
	root.PersistentFlags().VisitAll(func(f *pflag.Flag) { f.Hidden = true })
	root.Flags().BoolP("help", "h", false, "show this help")
	root.Flags().Lookup("help").Hidden = true
	root.AddGroup(
		&cobra.Group{ID: groupKV, Title: "Keys and values"},
		&cobra.Group{ID: groupMaintenance, Title: "Cluster maintenance"},
		&cobra.Group{ID: groupConcurrency, Title: "Locks and elections"},
		&cobra.Group{ID: groupAuth, Title: "Users and permissions"},
		&cobra.Group{ID: groupUtility, Title: "Other"},
	)
	root.SetHelpCommandGroupID(groupUtility)
	a.addCommands(root, groupKV, a.getCommand(), a.putCommand(), a.delCommand(), a.txnCommand(), a.watchCommand(), a.compactionCommand(), a.leaseCommand(),
		a.findCommand(), a.historyCommand(), a.blameCommand(), a.restoreCommand())
	a.addCommands(root, groupMaintenance, a.endpointCommand(), a.memberCommand(), a.alarmCommand(), a.defragCommand(), a.moveLeaderCommand(),
		a.snapshotCommand(), a.downgradeCommand(), a.topCommand(), a.eventsCommand(), a.duCommand(),
		a.reportCommand(), a.followCommand(), a.upgradeCommand())
	a.addCommands(root, groupConcurrency, a.lockCommand(), a.electCommand())
	a.addCommands(root, groupAuth, a.authCommand(), a.userCommand(), a.roleCommand())
	a.addCommands(root, groupUtility, a.checkCommand(), a.makeMirrorCommand(), a.uiCommand(), a.versionCommand(), a.completionCommand(), a.optionsCommand())
	root.AddCommand(a.chartHookCommand())
	a.addExamples(root)
	a.addCompletions(root)
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		cmd.SetOut(a.stdout) // set only here, so that usage errors go to stderr
		help(cmd, args)
		fmt.Fprintf(cmd.OutOrStdout(), "Use \"%s options\" for the global options.\n", a.name)
	})
	return root
}

func (a *app) addCommands(root *cobra.Command, group string, commands ...*cobra.Command) {
	for _, c := range commands {
		c.GroupID = group
		root.AddCommand(c)
	}
}

// parentCommand returns a command that only groups subcommands. An unknown one fails. etcdctl
// prints the help and succeeds, which hides a typo from a script.
func parentCommand(use, short string, children ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short}
	c.AddCommand(children...)
	c.Args = cobra.NoArgs // cobra checks the arguments only of a command that can run
	c.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	return c
}

func (a *app) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Args:  cobra.NoArgs,
		Short: "Show the version",
		Run: func(*cobra.Command, []string) {
			fmt.Fprintln(a.stdout, "etcdctl version:", version.Version)
			fmt.Fprintln(a.stdout, "API version:", version.APIVersion)
			fmt.Fprintf(a.stdout, "detcd version: %s, commit %s\n", build.Version, build.Commit())
		},
	}
}

func (a *app) optionsCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "options",
		Args:  cobra.NoArgs,
		Short: "Show the global options",
		Run: func(cmd *cobra.Command, _ []string) {
			fmt.Fprintf(a.stdout,
				"Global options. Each has an environment variable; for example, --dial-timeout is %s.\n"+
					"\n", envName("dial-timeout"))
			visible := pflag.NewFlagSet("", pflag.ContinueOnError)
			cmd.Root().PersistentFlags().VisitAll(func(f *pflag.Flag) {
				shown := *f
				shown.Hidden = false
				visible.AddFlag(&shown)
			})
			fmt.Fprint(a.stdout, visible.FlagUsages())
		},
	}
}

func (a *app) completionCommand() *cobra.Command {
	shells := map[string]func(*cobra.Command) error{
		"bash":       func(root *cobra.Command) error { return root.GenBashCompletionV2(a.stdout, true) },
		"zsh":        func(root *cobra.Command) error { return root.GenZshCompletion(a.stdout) },
		"fish":       func(root *cobra.Command) error { return root.GenFishCompletion(a.stdout, true) },
		"powershell": func(root *cobra.Command) error { return root.GenPowerShellCompletionWithDesc(a.stdout) },
	}
	return &cobra.Command{
		Use:   "completion [bash|zsh|fish|powershell]",
		Short: "Generate a shell completion script",
		Long: fmt.Sprintf("Generate a shell completion script. For bash:\n\n  "+
			"source <(%s completion bash)", a.name),
		DisableFlagsInUseLine: true,
		ValidArgs:             []string{"bash", "zsh", "fish", "powershell"},
		Args:                  cobra.MatchAll(cobra.ExactArgs(1), cobra.OnlyValidArgs),
		RunE: func(cmd *cobra.Command, args []string) error {
			return orFailure(shells[args[0]](cmd.Root()), exitError)
		},
	}
}
