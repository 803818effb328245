package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"golang.org/x/term"
)

// exitAtPrompt is the exit code of a command that was interrupted while it asked for a password.
const exitAtPrompt = 255

// promptPassword asks for a password. On a terminal nothing that is typed shows; from anything else it takes a line. Spaces around a password don't count:
// etcdctl leaves them out, too, when it makes a user and when it logs in.
func (a *app) promptPassword(prompt string) (string, error) {
	tty := a.stdinTerminal()
	out := a.stdout
	if tty != nil && !isTerminal(a.stdout) {
		out = a.stderr // standard output goes to a program or a file, and the person sees only this
	}
	fmt.Fprint(out, prompt)
	line, err := a.readPassword(tty)
	if errors.As(err, new(failure)) {
		out = a.stderr // the command has ended, as etcdctl does in the middle of a line; the person's next one is not to begin there
	}
	fmt.Fprintln(out)
	return strings.TrimSpace(line), err
}

// stdinTerminal is standard input if that is a terminal.
func (a *app) stdinTerminal() *os.File {
	if isTerminal(a.stdin) {
		return a.stdin.(*os.File)
	}
	return nil
}

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// readPassword reads a line from keyboard, or from standard input if that is nil. A signal ends the command, and the terminal shows again what is
// typed.
func (a *app) readPassword(tty *os.File) (string, error) {
	if tty == nil {
		return readLine(a.stdin)
	}
	fd := int(tty.Fd())
	oldState, err := term.GetState(fd)
	if err != nil {
		return "", err
	}
	interrupted := make(chan os.Signal, 1)
	signal.Notify(interrupted, syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM)
	defer signal.Stop(interrupted)
	type result struct {
		line []byte
		err  error
	}
	results := make(chan result, 1)
	go func() {
		line, err := term.ReadPassword(fd)
		results <- result{line, err}
	}()
	select {
	case got := <-results:
		if errors.Is(got.err, io.EOF) { // Ctrl-D: no password
			got.err = nil
		}
		return string(got.line), got.err
	case <-interrupted:
		_ = term.Restore(fd, oldState)
		return "", failure{code: exitAtPrompt}
	}
}

// readLine reads up to the end of a line, and nothing beyond: a command may take its value from the lines that follow.
func readLine(r io.Reader) (string, error) {
	var line []byte
	for b := make([]byte, 1); ; {
		n, err := r.Read(b)
		if n == 1 && b[0] != '\n' {
			line = append(line, b[0])
		}
		switch {
		case n == 1 && b[0] == '\n', errors.Is(err, io.EOF):
			return string(line), nil
		case err != nil:
			return "", err
		}
	}
}

// newPassword asks for the password that a user is to have, twice. Without interactive it takes a word from standard input, and does not ask.
func (a *app) newPassword(user string, interactive bool) (string, error) {
	if !interactive {
		var password string
		_, _ = fmt.Fscanf(a.stdin, "%s", &password) // no word there is an empty password, as with etcdctl
		return password, nil
	}
	first, err := a.promptPassword(fmt.Sprintf("Password of %s: ", user))
	switch {
	case err != nil:
		return "", passwordPromptError(err)
	case first == "":
		return "", badArgs("empty password")
	}
	second, err := a.promptPassword(fmt.Sprintf("Type password of %s again for confirmation: ", user))
	switch {
	case err != nil:
		return "", passwordPromptError(err)
	case first != second:
		return "", badArgs("given passwords are different")
	}
	return first, nil
}

// passwordPromptError says that a password could not be read, unless the user has ended the command.
func passwordPromptError(err error) error {
	if errors.As(err, new(failure)) {
		return err
	}
	return badArgs("failed to ask password: %w", err)
}
