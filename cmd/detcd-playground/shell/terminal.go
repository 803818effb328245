package shell

import (
	"bufio"
	"io"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// Screen is where a terminal shows what happens.
type Screen struct {
	// Echo gets each line that is typed, once it is read, behind its prompt.
	Echo, Out, Err io.Writer
	// Prompt is told what the shell asks for: "$ ", "> ", or nothing while a command runs.
	Prompt func(string)
}

// Terminal is a shell at which somebody types.
type Terminal struct {
	screen     Screen
	keys       pipe
	prompt     string
	foreground *job
}

// Open starts a shell with these variables, which belong to it.
func (s *System) Open(screen Screen, variables map[string]string) *Terminal {
	t := &Terminal{screen: screen}
	t.keys.taken = func(b []byte) { _, _ = io.WriteString(screen.Echo, t.prompt+string(b)) }
	p := &Process{System: s, Stdout: screen.Out, Stderr: screen.Err, stdin: &t.keys,
		scope: &scope{variables: variables, functions: map[string]*syntax.Stmt{}}}
	s.start(nil, func(shell *thread) {
		for {
			p.thread = s.start(nil, func(*thread) { t.readAndRun(p) })
			t.foreground = p.thread.job
			shell.join(p.thread)
			t.keys.closed = false
		}
	})
	return t
}

// readAndRun reads lines until they are a whole command.
func (t *Terminal) readAndRun(p *Process) {
	in, text := bufio.NewReader(p), ""
	for t.show("$ "); ; t.show("> ") {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		text += line
		if _, err := parse(text); !syntax.IsIncomplete(err) && !strings.HasSuffix(line, "\\\n") {
			break
		}
	}
	t.show("")
	p.report(p.Script(text))
}

func (t *Terminal) show(prompt string) {
	t.prompt = prompt
	t.screen.Prompt(prompt)
}

// Type types a line. "^C" interrupts the command that runs, and "^D" ends its input.
func (t *Terminal) Type(line string) {
	switch line {
	case "^C":
		t.keys.waiting = nil
		t.keys.taken([]byte("^C\n"))
		if t.foreground != nil {
			t.foreground.send(Interrupt)
		}
	case "^D":
		t.keys.close()
	default:
		if _, err := io.WriteString(&t.keys, line+"\n"); err != nil {
			_, _ = io.WriteString(t.screen.Err, "input discarded: "+err.Error()+"\n")
		}
	}
}
