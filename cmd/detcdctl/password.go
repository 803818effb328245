package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"golang.org/x/term"

	"github.com/detcd/detcd/netio/password"
)

// exitAtPrompt is the exit code after a signal at a password prompt.
const exitAtPrompt = 255

// maxPasswordLineBytes ends an endless line. It is above the limit of password.Read, which so
// refuses a line that was cut.
const maxPasswordLineBytes = 64 << 10

// promptPassword prompts for a password, and reads a line without echo. Package password
// trims it, as it does every password.
func (a *app) promptPassword(prompt string) (string, error) {
	tty := a.stdinTerminal()
	out := a.stdout
	if tty != nil && !isTerminal(a.stdout) {
		out = a.stderr // stdout is redirected, so the user sees only stderr
	}
	fmt.Fprint(out, prompt)
	line, err := a.readPassword(tty)
	if errors.As(err, new(failure)) {
		out = a.stderr // etcdctl exits in mid-line; end the line for the user only
	}
	fmt.Fprintln(out)
	if err != nil {
		return "", err
	}
	return password.Read(strings.NewReader(line))
}

// stdinTerminal returns stdin if it is a terminal, or nil.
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

// readPassword reads a line from tty without echo, or from stdin if tty is nil. A signal restores
// the terminal and ends the command.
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
		if errors.Is(got.err, io.EOF) { // Ctrl-D: empty password
			got.err = nil
		}
		return string(got.line), got.err
	case <-interrupted:
		_ = term.Restore(fd, oldState)
		return "", failure{code: exitAtPrompt}
	}
}

// readLine reads one line without buffering: a command may read its value from the following lines.
func readLine(r io.Reader) (string, error) {
	r = io.LimitReader(r, maxPasswordLineBytes)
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

// newPassword prompts twice for a user's new password. Without interactive, it reads stdin instead.
func (a *app) newPassword(user string, interactive bool) (string, error) {
	if !interactive {
		entered, err := a.readNewPassword()
		if err != nil {
			return "", badArgs("cannot read the password: %w", err)
		}
		return entered, nil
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

// readNewPassword reads a password that is all of stdin. It stops after one line if that is typed,
// or if the password of --user follows.
func (a *app) readNewPassword() (string, error) {
	if a.stdinTerminal() == nil && !a.promptsForLogin() {
		return password.Read(a.stdin)
	}
	line, err := readLine(a.stdin)
	if err != nil {
		return "", err
	}
	return password.Read(strings.NewReader(line))
}

// promptsForLogin reports whether connecting will ask for a password. It works before setup.
func (a *app) promptsForLogin() bool {
	user := cmp.Or(a.global.user, a.getenv(envName("user")))
	secret := cmp.Or(a.global.password, a.getenv(envName("password")),
		a.global.token, a.getenv(envName("auth-jwt-token")))
	return user != "" && secret == "" && !strings.Contains(user, ":")
}

// passwordPromptError wraps a read error, but passes an interruption through.
func passwordPromptError(err error) error {
	if errors.As(err, new(failure)) {
		return err
	}
	return badArgs("failed to ask password: %w", err)
}
