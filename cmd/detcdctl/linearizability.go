package main

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/detcd/detcd/linearizability"
)

// The verdicts of check linearizability have exit codes that no error has.
const (
	exitViolation = 6
	exitUndecided = 7
)

// minCheckedCalls is how many reads, and how many writes, a pass needs.
const minCheckedCalls = 100

type linearizabilityFlags struct {
	duration              time.Duration
	clients               int
	prefix, save, history string
}

func (a *app) checkLinearizabilityCommand() *cobra.Command {
	var f linearizabilityFlags
	c := &cobra.Command{
		Use:   "linearizability [options]",
		Args:  cobra.NoArgs,
		Short: "Check reads, writes and watches for consistency, while you inject faults",
		Long: "Loads new keys of any etcd-compatible cluster through every endpoint, deletes them, " +
			"and checks the responses.\nExits with 0 for a pass, 6 for a violation, and 7 if undecided.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := a.setup(cmd, false); err != nil {
				return err
			}
			if cmd.Flags().Changed("history") {
				for _, name := range []string{"duration", "clients", "prefix", "save"} {
					if cmd.Flags().Changed(name) {
						return badArgs("--history loads no cluster: omit --%s", name)
					}
				}
				return a.checkSavedHistory(f.history)
			}
			if f.duration <= 0 || f.clients <= 0 {
				return badArgs("--duration and --clients must be positive")
			}
			return a.checkLinearizability(f)
		},
	}
	fs := c.Flags()
	fs.DurationVar(&f.duration, "duration", time.Minute, "how long to load the cluster")
	fs.IntVar(&f.clients, "clients", 20, "concurrent clients; each endpoint gets at least one")
	fs.StringVar(&f.prefix, "prefix", "/detcdctl-check/", "the test keys get a new prefix below this")
	fs.StringVar(&f.save, "save", "",
		"new file for the history, compressed if it ends in .gz (default history-ID.jsonl.gz)")
	fs.StringVar(&f.history, "history", "", "check this saved history, and contact no cluster")
	return c
}

func (a *app) checkLinearizability(f linearizabilityFlags) error {
	id := strings.ToLower(rand.Text()[:10])
	config, err := a.config()
	if err != nil {
		return err
	}
	l := &checkLoad{prefix: f.prefix + id + "/", timeout: a.global.commandTimeout,
		recorder: linearizability.NewRecorder()}
	defer func() { closeAll(l.connections) }()
	if err := l.connect(config); err != nil {
		return orFailure(err, exitError)
	}
	if f.save == "" {
		f.save = "history-" + id + ".jsonl.gz"
	}
	file, err := os.OpenFile(f.save, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return fail(exitError, "%w: name a new file with --save", err)
	}
	defer file.Close()

	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(interrupted, stop) // a second signal ends the process
	fmt.Fprintf(a.stderr, "Loading %s for %v. Inject your faults now.\n", l.prefix, f.duration)
	progress := a.startProgress(l.progress)
	gap, cleanupErr := l.run(interrupted, f.clients, f.duration)
	progress.stop()
	stop()
	for _, line := range l.commonErrors() {
		fmt.Fprintln(a.stderr, line)
	}
	if cleanupErr != nil {
		fmt.Fprintf(a.stderr, "The test keys remain: %v. Delete them with '%s del --prefix %s'.\n",
			cleanupErr, a.name, pastedArgs(l.prefix))
	}

	recording := l.recorder.Recording().Partial(gap)
	progress = a.startProgress(func() string { return "saving the history" })
	saveErr := saveHistory(file, recording)
	progress.stop()
	if saveErr == nil {
		fmt.Fprintf(a.stderr, "Saved the history in %s.\n", f.save)
	} else {
		fmt.Fprintf(a.stderr, "The history is not saved: %v\n", saveErr)
	}
	return a.judge(recording, f.save)
}

func saveHistory(file *os.File, recording *linearizability.Recording) error {
	if !strings.HasSuffix(file.Name(), ".gz") {
		return errors.Join(recording.Save(file), file.Close())
	}
	compressed := gzip.NewWriter(file)
	return errors.Join(recording.Save(compressed), compressed.Close(), file.Close())
}

func (a *app) checkSavedHistory(path string) error {
	progress := a.startProgress(func() string { return "reading the history" })
	if os.Getenv("GOGC") == "" { // the parser's garbage would double the memory of a long history
		defer debug.SetGCPercent(debug.SetGCPercent(25))
	}
	recording, err := loadHistory(path)
	progress.stop()
	if err != nil {
		return failure{exitError, err}
	}
	return a.judge(recording, path)
}

func loadHistory(path string) (*linearizability.Recording, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	buffer := bufio.NewReader(file)
	var text io.Reader = buffer
	if magic, _ := buffer.Peek(2); bytes.Equal(magic, []byte{0x1f, 0x8b}) {
		text, err = gzip.NewReader(buffer)
		if err != nil {
			return nil, fmt.Errorf("the history is truncated or damaged: %w", err)
		}
	}
	return linearizability.Load(text)
}

// judge checks the history from a file, and prints the verdict.
func (a *app) judge(recording *linearizability.Recording, path string) error {
	progress := a.startProgress(func() string { return "checking the history" })
	result := recording.Check(context.Background())
	progress.stop()
	if gap := coverageGap(result); result.Verdict == linearizability.Passed && gap != "" {
		result.Verdict = linearizability.Undecided
		result.Reason = "No violation was found, but " + gap + "."
	}
	if err := a.printer.Printf("%s\n", result); err != nil {
		return failure{exitError, err}
	}
	switch result.Verdict {
	case linearizability.Passed:
		return nil
	case linearizability.Undecided:
		return failure{code: exitUndecided}
	}
	path = strings.TrimSuffix(path, ".gz") + ".html"
	var page bytes.Buffer
	err := result.Visualize(&page)
	if err == nil {
		err = os.WriteFile(path, page.Bytes(), 0o666)
	}
	if err != nil {
		return fail(exitViolation, "the violation is not drawn: %w", err)
	}
	fmt.Fprintf(a.stderr, "Drew the violation in %s.\n", path)
	return failure{code: exitViolation}
}

// coverageGap says why a history without a violation shows too little for a pass, or returns "".
func coverageGap(r linearizability.Result) string {
	switch {
	case min(r.Reads, r.Writes) < minCheckedCalls:
		return fmt.Sprintf("a pass needs %d successful reads, and as many writes", minCheckedCalls)
	case r.Events < r.Writes/2:
		return "the watchers received fewer than half of the writes"
	}
	return ""
}
