package main

import (
	"strings"

	"github.com/spf13/cobra"
)

// examples holds each command's help examples, without the program name.
var examples = map[string]string{
	"get": `get greeting                        # the key and its value
get greeting --print-value-only     # for scripts
get --prefix users/ --keys-only     # all keys with this prefix
get --prefix users/ --limit=10 --sort-by=MODIFY --order=DESCEND
get greeting --rev=7                # as it was at revision 7`,
	"put": `put greeting hello
put greeting < file                 # the value comes from a file
put worker/1 busy --lease=694d77aa9e38260f`,
	"del": `del greeting
del --prefix users/ --prev-kv       # print the deleted pairs`,
	"txn": `txn -i                              # asks for comparisons and requests
txn < file                          # three parts, with empty lines between them`,
	"watch": `watch greeting
watch --prefix users/ --rev=1       # from the beginning, as far as history is kept
watch greeting -- ./changed.sh      # runs a command for each event`,
	"compaction": `compaction 1000`,
	"blame": `blame greeting
blame --prefix users/ --limit=20`,
	"history":          "history greeting --values\nhistory --prefix users/ --deleted   # only deleted keys\nhistory --prefix users/ --from=s3://backups/prod --since=1d",
	"find":             "find pods/web                       # all keys with this substring\nfind 'users/*/mail' --deleted",
	"restore":          "restore --prefix users/ --to-revision=1000 --dry-run\nrestore --prefix users/ --to-revision=1000\nrestore --match='users/*/mail' --to-time=10m\nrestore --prefix users/ --from=s3://backups/prod --to-time=2h",
	"lease grant":      `lease grant 60                      # a minute`,
	"lease revoke":     `lease revoke 694d77aa9e38260f`,
	"lease timetolive": `lease timetolive 694d77aa9e38260f --keys`,
	"lease list":       `lease list`,
	"lease keep-alive": `lease keep-alive 694d77aa9e38260f --once`,

	"endpoint health":    `endpoint health --cluster`,
	"endpoint status":    `endpoint status --cluster -w table`,
	"endpoint hashkv":    `endpoint hashkv --cluster           # equal hashes: equal data`,
	"member list":        `member list -w table`,
	"member add":         `member add m4 --learner --peer-urls=http://10.0.0.4:2380`,
	"member promote":     `member promote 8e9e05c52164694d`,
	"member remove":      `member remove 8e9e05c52164694d`,
	"member update":      `member update 8e9e05c52164694d --peer-urls=http://10.0.0.5:2380`,
	"alarm list":         `alarm list`,
	"alarm disarm":       `alarm disarm`,
	"defrag":             `defrag --cluster`,
	"move-leader":        `move-leader 8e9e05c52164694d        # --endpoints must include the leader`,
	"snapshot save":      `snapshot save backup.db`,
	"du":                 "du                                  # the whole store\ndu /registry/ --largest=10",
	"top":                "top --cluster                       # < and > sort, q quits\ntop --cluster -w json               # once, for scripts",
	"events":             "events --since 1h\nevents -w json                      # for scripts",
	"report":             `report --cluster report.txt         # to attach to a bug`,
	"follow status":      "follow status\nfollow status -w json               # for scripts",
	"follow promote":     "follow promote                      # prints each step, and prompts before the last\nfollow promote --force              # the source is gone",
	"follow abort":       `follow abort`,
	"downgrade validate": `downgrade validate 3.6`,
	"downgrade enable":   `downgrade enable 3.6`,
	"downgrade cancel":   `downgrade cancel`,
	"upgrade begin":      `upgrade begin`,
	"upgrade finish":     `upgrade finish`,

	"lock": `lock report ./report.sh             # runs a command while it holds the lock
lock report                         # holds it until Ctrl-C`,
	"elect": `elect database m1                   # leads until Ctrl-C
elect database --listen             # prints each leader`,

	"auth enable":            `auth enable                         # needs a user root with the role root`,
	"auth disable":           `auth disable --user=root`,
	"auth status":            `auth status`,
	"user add":               "user add app                        # asks for a password\nuser add web.example --no-password  # authenticates by certificate CN",
	"user delete":            `user delete app`,
	"user get":               `user get app --detail`,
	"user list":              `user list`,
	"user passwd":            `user passwd app`,
	"user grant-role":        `user grant-role app writer`,
	"user revoke-role":       `user revoke-role app writer`,
	"role add":               `role add writer`,
	"role delete":            `role delete writer`,
	"role get":               `role get writer`,
	"role list":              `role list`,
	"role can":               `role can app write users/7`,
	"role grant-permission":  `role grant-permission writer readwrite --prefix users/`,
	"role revoke-permission": `role revoke-permission writer --prefix users/`,

	"check linearizability": `check linearizability --endpoints=10.0.0.1:2379,10.0.0.2:2379 --duration=5m
check linearizability --history=history.jsonl.gz`,

	"kubernetes-hook members":      `kubernetes-hook members --replicas=5 --tls=chart`,
	"kubernetes-hook certs":        `kubernetes-hook certs --hosts=detcd-client --users=root`,
	"kubernetes-hook bootstrapped": `kubernetes-hook bootstrapped`,

	"check perf":      `check perf --load=m`,
	"check datascale": `check datascale --load=s`,
	"make-mirror":     `make-mirror --prefix=users/ 10.1.0.1:2379`,
	"ui":              `ui                                  # open the address that it prints`,
}

// addExamples sets the examples of c and its subcommands.
func (a *app) addExamples(c *cobra.Command) {
	for _, child := range c.Commands() {
		a.addExamples(child)
	}
	if text := examples[strings.TrimPrefix(c.CommandPath(), a.name+" ")]; text != "" {
		c.Example = "  " + a.name + " " + strings.ReplaceAll(text, "\n", "\n  "+a.name+" ")
	}
}

// completions holds flag values for shell completion.
var completions = map[string][]string{
	"write-out":   {"simple", "json", "fields", "table", "protobuf"},
	"order":       {"ASCEND", "DESCEND"},
	"sort-by":     {"KEY", "VERSION", "CREATE", "MODIFY", "VALUE"},
	"consistency": {"l\tlinearizable", "s\tserializable"},
	"load":        {"s\tsmall", "m\tmedium", "l\tlarge", "xl\tvery large"},
}

// addCompletions registers shell completions for enumerated flags and arguments. Only commands that
// take a file complete file names.
func (a *app) addCompletions(c *cobra.Command) {
	for name, values := range completions {
		if c.Flags().Lookup(name) != nil || c.PersistentFlags().Lookup(name) != nil {
			// This fails only if the flag already has a completion.
			_ = c.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
		}
	}
	switch c.Name() {
	case "grant-permission":
		c.ValidArgsFunction = completeSecondArg("read", "write", "readwrite")
	case "can":
		c.ValidArgsFunction = completeSecondArg("read", "write")
	case "save", "lock", "watch", "report": // a file, or a command
	default:
		if c.ValidArgs == nil && c.Runnable() {
			c.ValidArgsFunction = cobra.NoFileCompletions
		}
	}
	for _, child := range c.Commands() {
		a.addCompletions(child)
	}
}

// completeSecondArg completes the second argument of a command.
func completeSecondArg(values ...string) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) != 1 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return values, cobra.ShellCompDirectiveNoFileComp
	}
}
