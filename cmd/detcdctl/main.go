// Command detcdctl is detcd's command-line client. Its commands, flags, ETCDCTL_* variables, output
// formats, messages and exit codes are etcdctl's, so scripts can run it through a link named
// etcdctl. Its own name appears only in output that scripts do not parse. On a terminal it adds
// hints to errors, and shows progress.
//
// Package request parses the arguments, etcd's Go client sends the requests, and package show
// prints the responses. Only `role can` reimplements server semantics, and only --from holds a
// member's state. Commands keep no state across runs, and the goroutines of watchers and sessions
// end with the process.
package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/mattn/go-isatty"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/term"

	"github.com/detcd/detcd/cmd/detcdctl/show"
)

func main() {
	terminal := isatty.IsTerminal(os.Stdout.Fd()) && isatty.IsTerminal(os.Stderr.Fd())
	a := &app{
		name: strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe"), stdin: os.Stdin, stdout: os.Stdout, stderr: os.Stderr,
		environ: os.Environ(), terminal: terminal, clientLogs: !terminal, setGRPCLog: setGRPCLog,
	}
	if isTerminal(os.Stderr) {
		a.stderr = show.Escaped(os.Stderr)
	}
	if width, _, err := term.GetSize(int(os.Stdout.Fd())); err == nil {
		a.width = width
	}
	os.Exit(a.run(os.Args[1:]))
}

// app holds the state of one invocation.
type app struct {
	name           string // program name: etcdctl or detcdctl
	stdin          io.Reader
	stdout, stderr io.Writer
	environ        []string // NAME=value
	terminal       bool     // stdout and stderr are terminals
	width          int      // columns of stdout; 0 if it is not a terminal
	// clientLogs makes the client log to stderr, as etcdctl's does, even without --debug.
	clientLogs bool
	setGRPCLog func(w io.Writer, debug bool) // nil leaves gRPC's log unchanged

	global     globalFlags
	lastConfig *clientv3.Config // of the latest connection, for diagnosing a failure
	printer    *show.Printer    // set by setup
	bulk       bool             // the command receives one large result: see bulkDialOptions

	// requiresTLS is set once a configuration refuses plain URLs: see dialMember.
	requiresTLS bool
}

// run executes the command in args, and returns the exit code.
func (a *app) run(args []string) int {
	root := a.rootCommand()
	root.SetArgs(args)
	root.SetIn(a.stdin)
	root.SetErr(a.stderr)
	executed, err := root.ExecuteC()
	a.pointToDetcdutl(executed, args)
	if err == nil {
		return exitSuccess
	}
	f, ok := asFailure(err)
	if !ok { // a usage error, which cobra has printed
		return exitError
	}
	if f.err != nil {
		fmt.Fprintln(a.stderr, "Error:", errorText(f.err))
		a.printHint(f.err)
	}
	return f.code
}
