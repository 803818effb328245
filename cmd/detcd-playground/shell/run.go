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
	// maxDepth limits nested calls.
	maxDepth = 50
	// iterationTime is the simulated time of a loop iteration or nested call. It lets the cluster
	// run during an endless loop, and makes the loop interruptible.
	iterationTime = time.Millisecond
)

var errUnsupported = errors.New("unsupported syntax: use pipes, redirections, if, for, while, until or functions")

func parse(text string) (*syntax.File, error) {
	return syntax.NewParser(syntax.Variant(syntax.LangPOSIX)).Parse(strings.NewReader(text), "")
}

// Script runs the commands in text. It returns the last one's Exit, or a syntax error.
func (p *Process) Script(text string) error {
	f, err := parse(text)
	if err != nil {
		return err
	}
	if hasDollarQuote(f) {
		return errDollarQuote
	}
	return p.runList(f.Stmts...)
}

var errDollarQuote = errors.New(
	`$'…' and $"…" are not supported: use "$(printf 'a\nb')", or \$ for a dollar sign`)

// hasDollarQuote finds $'…' and $"…". The POSIX parser keeps the dollar sign and the escapes as
// text, so the command would get other bytes than in bash.
func hasDollarQuote(f *syntax.File) bool {
	for node := range syntax.Preorder(f) {
		word, ok := node.(*syntax.Word)
		for i := 1; ok && i < len(word.Parts); i++ {
			switch word.Parts[i].(type) {
			case *syntax.SglQuoted, *syntax.DblQuoted:
				if before, ok := word.Parts[i-1].(*syntax.Lit); ok && before.Value == "$" {
					return true
				}
			}
		}
	}
	return false
}

// Run runs one command or function.
func (p *Process) Run(args ...string) error {
	callee := *p
	callee.depth++
	if callee.depth > maxDepth {
		return fmt.Errorf("%s: calls are nested too deeply", args[0])
	}
	if callee.depth > 2 {
		p.Sleep(iterationTime)
	}
	if body := p.functions[args[0]]; body != nil {
		callee.args = args[1:]
		return callee.runList(body)
	}
	if command := p.Commands[args[0]]; command != nil {
		return command(&callee, args[1:])
	}
	fmt.Fprintf(p.Stderr, "%s: command not found; run help for a list\n", args[0])
	return Exit(127)
}

// runList runs statements, and returns the last one's Exit, or nil on success.
func (p *Process) runList(statements ...*syntax.Stmt) error {
	for _, s := range statements {
		if s.Background {
			p.setStatus(p.runBackground(s))
		} else {
			p.runStatement(s)
		}
	}
	if p.status != 0 {
		return Exit(p.status)
	}
	return nil
}

// setStatus sets $?, and prints err unless it is an Exit.
func (p *Process) setStatus(err error) {
	var exit Exit
	if err != nil && !errors.As(err, &exit) {
		fmt.Fprintln(p.Stderr, "Error:", err)
		exit = 1
	}
	p.status = int(exit)
}

func (p *Process) runBackground(s *syntax.Stmt) error {
	if len(p.threads) >= maxThreads {
		return errTooManyThreads
	}
	j := p.spawn(nil, func(sub *Process) {
		sub.stdin = &pipe{closed: true}
		sub.runStatement(s)
	}).job
	p.children, p.variables["!"] = append(p.runningJobs(), j), strconv.Itoa(j.id)
	p.Sleep(0) // let it start before the next statement
	return nil
}

func (p *Process) runStatement(s *syntax.Stmt) {
	redirected := *p
	var err error
	for i := 0; i < len(s.Redirs) && err == nil; i++ {
		err = redirected.redirect(s.Redirs[i])
	}
	if err == nil && s.Cmd != nil {
		err = redirected.runCommand(s.Cmd)
	}
	redirected.setStatus(err)
	if s.Negated {
		p.status = 1 - min(p.status, 1)
	}
}

func (p *Process) runCommand(c syntax.Command) error {
	switch c := c.(type) {
	case *syntax.CallExpr:
		return p.runCall(c)
	case *syntax.Block:
		return p.runList(c.Stmts...)
	case *syntax.Subshell:
		return p.subshell().runList(c.Stmts...)
	case *syntax.FuncDecl:
		p.functions[c.Name.Value] = c.Body
	case *syntax.BinaryCmd:
		if c.Op == syntax.Pipe {
			return p.runPipeline(c.X, c.Y)
		}
		if err := p.runList(c.X); (err == nil) != (c.Op == syntax.AndStmt) {
			return err
		}
		return p.runList(c.Y)
	case *syntax.IfClause:
		for ; c != nil; c = c.Else {
			if len(c.Cond) == 0 || p.runList(c.Cond...) == nil {
				return p.runList(c.Then...)
			}
		}
	case *syntax.WhileClause:
		var last error
		for ; (p.runList(c.Cond...) == nil) != c.Until; p.Sleep(iterationTime) {
			last = p.runList(c.Do...)
		}
		return last
	case *syntax.ForClause:
		return p.runFor(c.Loop.(*syntax.WordIter), c.Do) // POSIX has no other kind
	default:
		return errUnsupported
	}
	return nil
}

func (p *Process) runFor(loop *syntax.WordIter, body []*syntax.Stmt) error {
	items, last := expand.Fields(p.expandConfig(), loop.Items...)
	for _, item := range items {
		p.variables[loop.Name.Value] = item
		last = p.runList(body...)
		p.Sleep(iterationTime)
	}
	return last
}

func (p *Process) runPipeline(from, to *syntax.Stmt) error {
	if len(p.threads) >= maxThreads {
		return errTooManyThreads
	}
	reader := p.subshell()
	reader.stdin = &pipe{}
	defer p.Go(func(writer *Process) {
		defer reader.stdin.close()
		writer.Stdout = reader.stdin
		writer.runStatement(from)
	})()
	return reader.runList(to)
}

func (p *Process) runCall(c *syntax.CallExpr) error {
	args, err := expand.Fields(p.expandConfig(), c.Args...)
	if err != nil {
		return err
	}
	if len(args) > 0 && len(c.Assigns) > 0 {
		p = p.subshell()
	}
	var substituted error // an assignment has the status of the last command within it
	config := p.expandConfigWithStatus(&substituted)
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

func (p *Process) expandConfig() *expand.Config { return p.expandConfigWithStatus(new(error)) }

// expandConfigWithStatus returns a config that stores the result of each $(command) in exit.
func (p *Process) expandConfigWithStatus(exit *error) *expand.Config {
	return &expand.Config{Env: environment{p}, CmdSubst: func(out io.Writer, c *syntax.CmdSubst) error {
		sub := p.subshell()
		sub.Stdout = out
		*exit = sub.runList(c.Stmts...)
		return nil
	}}
}

func (p *Process) redirect(r *syntax.Redirect) error {
	if r.Op == syntax.Hdoc {
		text, err := expand.Document(p.expandConfig(), r.Hdoc)
		p.stdin = &pipe{buf: []byte(text), closed: true}
		return err
	}
	name, err := expand.Literal(p.expandConfig(), r.Word)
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
		p.stdin.buf, err = p.ReadFile(name)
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
		return errUnsupported
	}
	return err
}
