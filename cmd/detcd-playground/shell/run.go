package shell

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

const (
	// depthMost bounds calls within calls.
	depthMost = 50
	// roundTakes is the time that a round of a loop takes, and a call within a call. So what never
	// ends lets the cluster go on, and can be interrupted.
	roundTakes = time.Millisecond
)

var errUnknown = errors.New("unsupported syntax: use pipes, redirections, if, for, while, until or functions")

func parse(text string) (*syntax.File, error) {
	return syntax.NewParser(syntax.Variant(syntax.LangPOSIX)).Parse(strings.NewReader(text), "")
}

// Script runs the commands of a text. Its error is the Exit of the last one, or says why the text
// can't be read.
func (p *Process) Script(text string) error {
	f, err := parse(text)
	if err != nil {
		return err
	}
	return p.list(f.Stmts...)
}

// Run runs one command or function.
func (p *Process) Run(args ...string) error {
	callee := *p
	if callee.depth++; callee.depth > depthMost {
		return fmt.Errorf("%s: calls are nested too deeply", args[0])
	}
	if callee.depth > 2 {
		p.Sleep(roundTakes)
	}
	if body := p.functions[args[0]]; body != nil {
		callee.args = args[1:]
		return callee.list(body)
	}
	if command := p.Commands[args[0]]; command != nil {
		return command(&callee, args[1:])
	}
	fmt.Fprintf(p.Stderr, "%s: command not found; run help for a list\n", args[0])
	return Exit(127)
}

// list runs statements, and returns the Exit of the last one; nil: it went well.
func (p *Process) list(statements ...*syntax.Stmt) error {
	for _, s := range statements {
		if s.Background {
			p.report(p.background(s))
		} else {
			p.statement(s)
		}
	}
	if p.status != 0 {
		return Exit(p.status)
	}
	return nil
}

// report sets $?, and prints what went wrong.
func (p *Process) report(err error) {
	var exit Exit
	if err != nil && !errors.As(err, &exit) {
		fmt.Fprintln(p.Stderr, "Error:", err)
		exit = 1
	}
	p.status = int(exit)
}

func (p *Process) background(s *syntax.Stmt) error {
	if len(p.threads) >= threadsMost {
		return errThreads
	}
	j := p.spawn(nil, func(sub *Process) {
		sub.stdin = &pipe{closed: true}
		sub.statement(s)
	}).job
	p.children, p.variables["!"] = append(p.running(), j), strconv.Itoa(j.id)
	p.Sleep(0) // it begins before what follows it
	return nil
}

func (p *Process) statement(s *syntax.Stmt) {
	redirected := *p
	var err error
	for i := 0; i < len(s.Redirs) && err == nil; i++ {
		err = redirected.redirect(s.Redirs[i])
	}
	if err == nil && s.Cmd != nil {
		err = redirected.command(s.Cmd)
	}
	if redirected.report(err); s.Negated {
		p.status = 1 - min(p.status, 1)
	}
}

func (p *Process) command(c syntax.Command) error {
	switch c := c.(type) {
	case *syntax.CallExpr:
		return p.call(c)
	case *syntax.Block:
		return p.list(c.Stmts...)
	case *syntax.Subshell:
		return p.subshell().list(c.Stmts...)
	case *syntax.FuncDecl:
		p.functions[c.Name.Value] = c.Body
	case *syntax.BinaryCmd:
		if c.Op == syntax.Pipe {
			return p.pipeline(c.X, c.Y)
		}
		if err := p.list(c.X); (err == nil) != (c.Op == syntax.AndStmt) {
			return err
		}
		return p.list(c.Y)
	case *syntax.IfClause:
		for ; c != nil; c = c.Else {
			if len(c.Cond) == 0 || p.list(c.Cond...) == nil {
				return p.list(c.Then...)
			}
		}
	case *syntax.WhileClause:
		var last error
		for ; (p.list(c.Cond...) == nil) != c.Until; p.Sleep(roundTakes) {
			last = p.list(c.Do...)
		}
		return last
	case *syntax.ForClause:
		return p.each(c.Loop.(*syntax.WordIter), c.Do) // POSIX has no other kind
	default:
		return errUnknown
	}
	return nil
}

func (p *Process) each(over *syntax.WordIter, body []*syntax.Stmt) error {
	items, last := expand.Fields(p.expansion(), over.Items...)
	for _, item := range items {
		p.variables[over.Name.Value] = item
		last = p.list(body...)
		p.Sleep(roundTakes)
	}
	return last
}

func (p *Process) pipeline(from, to *syntax.Stmt) error {
	if len(p.threads) >= threadsMost {
		return errThreads
	}
	reader := p.subshell()
	reader.stdin = &pipe{}
	defer p.Go(func(writer *Process) {
		defer reader.stdin.close()
		writer.Stdout = reader.stdin
		writer.statement(from)
	})()
	return reader.list(to)
}

func (p *Process) call(c *syntax.CallExpr) error {
	args, err := expand.Fields(p.expansion(), c.Args...)
	if err != nil {
		return err
	}
	if len(args) > 0 && len(c.Assigns) > 0 {
		p = p.subshell()
	}
	var substituted error // an assignment has the status of the last command within it
	config := p.expansionTelling(&substituted)
	for _, a := range c.Assigns {
		value, err := expand.Literal(config, a.Value)
		if err == nil {
			err = environment{p}.Set(a.Name.Value, expand.Variable{Str: value})
		}
		if err != nil {
			return err
		}
	}
	if len(args) == 0 {
		return substituted
	}
	return p.Run(args...)
}

func (p *Process) expansion() *expand.Config { return p.expansionTelling(new(error)) }

// expansionTelling sets exit to what came of each $(command).
func (p *Process) expansionTelling(exit *error) *expand.Config {
	return &expand.Config{Env: environment{p}, CmdSubst: func(out io.Writer, c *syntax.CmdSubst) error {
		sub := p.subshell()
		sub.Stdout = out
		*exit = sub.list(c.Stmts...)
		return nil
	}}
}

func (p *Process) redirect(r *syntax.Redirect) error {
	if r.Op == syntax.Hdoc {
		text, err := expand.Document(p.expansion(), r.Hdoc)
		p.stdin = &pipe{waiting: []byte(text), closed: true}
		return err
	}
	name, err := expand.Literal(p.expansion(), r.Word)
	if err != nil {
		return err
	}
	out := &p.Stdout
	if r.N != nil && r.N.Value == "2" {
		out = &p.Stderr
	}
	switch writes := r.Op == syntax.RdrOut || r.Op == syntax.AppOut; {
	case r.Op == syntax.RdrIn:
		p.stdin = &pipe{closed: true}
		p.stdin.waiting, err = p.ReadFile(name)
	case r.Op == syntax.DplOut && name == "1":
		*out = p.Stdout
	case r.Op == syntax.DplOut && name == "2":
		*out = p.Stderr
	case writes && name == "/dev/null":
		*out = io.Discard
	case writes:
		if r.Op == syntax.RdrOut || p.Files[name] == nil {
			p.Files[name] = []byte{}
		}
		*out = file{p.System, name}
	default:
		return errUnknown
	}
	return err
}
