package shell

import (
	"bufio"
	"io"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// Screen receives a terminal's output.
type Screen struct {
	// Echo gets each input line, with its prompt, when it is read.
	Echo, Out, Err io.Writer
	// Prompt is called with "$ " for a command, "> " for its next line, "" while it runs, and "< "
	// while it waits for input.
	Prompt func(string)
}

// Terminal is an interactive shell.
type Terminal struct {
	screen     Screen
	input      pipe
	prompt     string
	foreground *job
	variables  map[string]string
}

// Open starts a shell, which takes ownership of variables.
func (s *System) Open(screen Screen, variables map[string]string) *Terminal {
	t := &Terminal{screen: screen, variables: variables}
	t.input.onWait = t.promptForInput
	t.input.onRead = func(b []byte) { _, _ = io.WriteString(screen.Echo, t.prompt+string(b)) }
	p := &Process{System: s, Stdout: screen.Out, Stderr: screen.Err, stdin: &t.input,
		scope: &scope{variables: variables, functions: map[string]*syntax.Stmt{}}}
	s.startThread(nil, func(shell *thread) {
		for {
			p.thread = s.startThread(nil, func(*thread) { t.readAndRun(p) })
			t.foreground = p.thread.job
			shell.join(p.thread)
			t.input.closed = false
		}
	})
	return t
}

// readAndRun reads lines until they form a command, and runs it.
func (t *Terminal) readAndRun(p *Process) {
	in, text := bufio.NewReader(p), ""
	t.showPrompt("$ ")
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		text += line
		if !incomplete(text) {
			break
		}
		t.showPrompt("> ")
	}
	t.showPrompt("")
	p.setStatus(p.Script(text))
}

// incomplete reports whether the command in text continues on the next line.
func incomplete(text string) bool {
	f, err := parse(text)
	if err != nil {
		return syntax.IsIncomplete(err)
	}
	// The parser ends a here-document at the end of its input, which a terminal has not reached.
	for node := range syntax.Preorder(f) {
		if r, ok := node.(*syntax.Redirect); ok && r.Op == syntax.Hdoc && !r.ClosePos.IsValid() {
			return true
		}
	}
	return strings.HasSuffix(text, "\\\n")
}

// promptForInput shows that the running command waits for input. Otherwise the user would take it
// for slow, and the next command would become its input.
func (t *Terminal) promptForInput() (done func()) {
	const inputPrompt = "< "
	if t.prompt == "" {
		t.showPrompt(inputPrompt)
	}
	return func() {
		if t.prompt == inputPrompt {
			t.showPrompt("")
		}
	}
}

// Variable returns the value of a variable of the shell.
func (t *Terminal) Variable(name string) string { return t.variables[name] }

func (t *Terminal) showPrompt(prompt string) {
	t.prompt = prompt
	t.screen.Prompt(prompt)
}

// Type types a line. "^C" interrupts the command that runs, and "^D" ends its input.
func (t *Terminal) Type(line string) {
	switch line {
	case "^C":
		t.input.buf = nil
		t.input.onRead([]byte("^C\n"))
		if t.foreground != nil {
			t.foreground.signal(Interrupt)
		}
	case "^D":
		t.input.close()
	default:
		if _, err := io.WriteString(&t.input, line+"\n"); err != nil {
			_, _ = io.WriteString(t.screen.Err, "input discarded: "+err.Error()+"\n")
		}
	}
}
