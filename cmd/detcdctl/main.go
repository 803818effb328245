// Command detcdctl is the command line of detcd: it says to a server what the arguments say, and prints what the server answers. Commands,
// flags, ETCDCTL_* variables, output formats, texts and exit codes are etcdctl's, so that a link named etcdctl serves scripts; its own name
// shows only in what scripts do not read. On a terminal, and only there, it adds hints to errors and shows that something takes long.
//
// It decides nothing about the meaning of a request, but for `role can`, which explains what the server would allow. The stock Go client talks
// to the server and package show writes the answers. Each command is made by a function of its own and keeps no state beyond the process;
// watchers and sessions run in goroutines that end with the process.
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
	if width, _, err := term.GetSize(int(os.Stdout.Fd())); err == nil {
		a.width = width
	}
	os.Exit(a.run(os.Args[1:]))
}

// app is one run of the command.
type app struct {
	name           string // of the link or file that was started: etcdctl or detcdctl
	stdin          io.Reader
	stdout, stderr io.Writer
	environ        []string                      // NAME=value
	terminal       bool                          // a person looks at stdout and stderr
	width          int                           // of the terminal that stdout is, in columns; 0: it is none
	clientLogs     bool                          // the client logs to the process's standard error, as etcdctl's does; with --debug it always does
	setGRPCLog     func(w io.Writer, debug bool) // nil: gRPC's log stays as it is

	global     globalFlags
	lastConfig *clientv3.Config // of the latest connection, for diagnosing a failure
	printer    *show.Printer    // set when a command has read its flags and is about to connect
}

// run does what args say and returns the exit code.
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
	if !ok { // of the arguments: cobra has said so
		return exitError
	}
	if f.err != nil {
		text := errorText(f.err)
		if a.terminal {
			text = show.Harmless(text)
		}
		fmt.Fprintln(a.stderr, "Error:", text)
		a.printHint(f.err)
	}
	return f.code
}
