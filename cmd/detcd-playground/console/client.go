package console

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/cmd/detcd-playground/shell"
	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/sim/playground"
)

// client is one run of detcdctl.
type client struct {
	*console
	*shell.Process
	flags         *pflag.FlagSet
	outputOptions show.Options
	endpoints     string        // comma-separated; empty means all members
	timeout       time.Duration // 0: none
}

// command registers its flags with the client, and returns the function to run after parsing.
type command func(c *client) func(args []string) error

const (
	defaultTimeout = 5 * time.Second
	// dialBackoff is the delay before a retry, after all endpoints have refused.
	dialBackoff = time.Second
)

func (con *console) detcdctl(p *shell.Process, args []string) error {
	c := &client{console: con, Process: p, flags: shell.NewFlags("detcdctl")}
	c.flags.StringVarP(&c.outputOptions.Format, "write-out", "w", "simple", strings.Join(show.Formats, ", "))
	c.flags.BoolVar(&c.outputOptions.Hex, "hex", false, "print byte strings as hex")
	c.flags.StringVar(&c.endpoints, "endpoints", p.Variable(EndpointsVariable), "comma-separated member names")
	c.flags.DurationVar(&c.timeout, "command-timeout", defaultTimeout, "request timeout")
	name, args, err := c.findCommand(args)
	if errors.Is(err, pflag.ErrHelp) {
		return help(p, nil)
	} else if err != nil {
		return err
	}
	run := commands[name](c)
	switch err := c.flags.Parse(args); {
	case errors.Is(err, pflag.ErrHelp):
		return c.printf("Flags of %s:\n%s", name, c.flags.FlagUsages())
	case err != nil:
		return err
	case !slices.Contains(show.Formats, c.outputOptions.Format):
		return errFormat
	}
	err = run(c.flags.Args())
	if requestErr := (*request.Error)(nil); errors.As(err, &requestErr) {
		fmt.Fprintln(p.Stderr, "Error:", err)
		return shell.Exit(requestErr.Code)
	}
	return err
}

// findCommand parses a command's name, and the global flags before it. Words may be abbreviated.
func (c *client) findCommand(args []string) (name string, rest []string, err error) {
	c.flags.SetInterspersed(false)
	defer c.flags.SetInterspersed(true)
	for commands[name] == nil {
		if err := c.flags.Parse(args); err != nil {
			return "", nil, err
		}
		if args = c.flags.Args(); len(args) == 0 || args[0] == "help" {
			return "", nil, pflag.ErrHelp
		}
		prefix := strings.TrimSpace(name + " " + args[0])
		var matches []string
		for _, known := range slices.Sorted(maps.Keys(commands)) {
			if after, ok := strings.CutPrefix(known, prefix); ok {
				restOfWord, _, _ := strings.Cut(after, " ")
				matches = append(matches, prefix+restOfWord)
			}
		}
		if len(slices.Compact(matches)) != 1 {
			return "", nil, fmt.Errorf("the playground has no command %q; run help for a list", prefix)
		}
		name, args = matches[0], args[1:]
	}
	return name, args, nil
}

var errFormat = fmt.Errorf("unsupported output format: use one of %v", show.Formats)

// TableScreen is an output that lays out tables itself. It cannot recognize them by their text, as
// a stored value may look the same.
type TableScreen interface {
	// Table returns the writer for one table.
	Table() io.Writer
}

func printAs(p *shell.Process, options show.Options, a show.Printable) error {
	out := p.Stdout
	if screen, ok := out.(TableScreen); ok && options.Format == "table" {
		out = screen.Table()
	}
	printer, known := show.New(out, options)
	if !known {
		return errFormat
	}
	return printer.Print(a)
}

func (c *client) print(a show.Printable) error { return printAs(c.Process, c.outputOptions, a) }

func (c *client) printf(format string, args ...any) error {
	_, err := fmt.Fprintf(c.Stdout, format, args...)
	return err
}

func (c *client) name() string { return c.Variable(ClientVariable) }

// endpointList returns the client's endpoints.
func (c *client) endpointList() []string {
	if c.endpoints == "" {
		return c.session.Members()
	}
	return strings.Split(c.endpoints, ",")
}

// withEndpoint returns a copy of the client with one endpoint.
func (c client) withEndpoint(endpoint string) *client {
	c.endpoints = endpoint
	return &c
}

// withoutTimeout returns a copy of the client without a timeout.
func (c client) withoutTimeout() *client {
	c.timeout = 0
	return &c
}

// goBackground runs fn in another thread of the command, until stop is called.
func (c client) goBackground(fn func(*client)) (stop func()) {
	return c.Go(func(p *shell.Process) {
		c.Process = p
		fn(&c)
	})
}

// dial calls try for each endpoint in turn, until one does not refuse. remaining is the time left,
// or 0 for no timeout.
func (c *client) dial(try func(member string, remaining time.Duration) error) error {
	start := c.session.Now()
	for tried := 1; ; tried++ {
		all, remaining := c.endpointList(), time.Duration(0)
		if c.timeout != 0 {
			if remaining = start + c.timeout - c.session.Now(); remaining <= 0 {
				return fmt.Errorf("%w: cannot connect to %s", playground.ErrTimeout, strings.Join(all, ", "))
			}
		}
		err := rpctypes.Error(try(c.resolveMember(all[c.preferredEndpoint[c.name()]%len(all)]), remaining))
		refused := err == playground.ErrRefused || len(all) > 1 && err == errLearner
		if refused || err == playground.ErrTimeout || err == playground.ErrLost {
			c.preferredEndpoint[c.name()]++
		}
		if !refused {
			return err
		}
		if tried%len(all) == 0 {
			c.Sleep(dialBackoff)
		}
	}
}

var errLearner = rpctypes.Error(rpctypes.ErrGRPCNotSupportedForLearner)

// invoke makes a call, and waits for its response.
func invoke[Resp proto.Message](c *client, r proto.Message) (response Resp, err error) {
	err = c.dial(func(member string, remaining time.Duration) (err error) {
		var cancel func()
		defer func() {
			if cancel != nil {
				cancel() // needed only after a signal
			}
		}()
		c.Wait(func(done func()) {
			call := playground.Call{Client: c.name(), Member: member, Request: proto.Clone(r), Timeout: remaining}
			cancel, err = c.session.Call(call, func(m proto.Message, callErr error) {
				response, _ = m.(Resp)
				err = callErr
				done()
			})
			if err != nil {
				done()
			}
		})
		return err
	})
	return response, err
}

// unaryCommand returns the body of a command with one request and one response.
func unaryCommand[Req, Resp proto.Message](
	c *client, parse func([]string) (Req, error), handle func(Req, Resp) error,
) func([]string) error {
	return func(args []string) error {
		r, err := parse(args)
		if err != nil {
			return err
		}
		response, err := invoke[Resp](c, r)
		if err != nil {
			return err
		}
		return handle(r, response)
	}
}

// printingCommand is a unaryCommand that only prints the response.
func printingCommand[Req, Resp proto.Message](
	c *client, parse func([]string) (Req, error), format func(Resp) show.Printable,
) func([]string) error {
	return unaryCommand(c, parse, func(_ Req, r Resp) error { return c.print(format(r)) })
}

// registerFlags registers a command's flags.
func registerFlags[F any, P interface {
	*F
	Register(*pflag.FlagSet)
}](c *client) P {
	f := P(new(F))
	f.Register(c.flags)
	return f
}
