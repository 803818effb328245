package console

import (
	"errors"
	"fmt"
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
	"github.com/detcd/detcd/sim/stage"
)

// client is one run of detcdctl.
type client struct {
	*console
	*shell.Process
	flags     *pflag.FlagSet
	look      show.Options
	endpoints string        // between commas; empty: all members
	timeout   time.Duration // 0: none
}

// command registers its flags with the client, and returns what runs once they are parsed.
type command func(c *client) func(args []string) error

const (
	usualTimeout = 5 * time.Second
	// dialPause is the time until endpoints are tried again that have all refused.
	dialPause = time.Second
)

func (con *console) detcdctl(p *shell.Process, args []string) error {
	c := &client{console: con, Process: p, flags: shell.NewFlags("detcdctl")}
	c.flags.StringVarP(&c.look.Format, "write-out", "w", "simple", strings.Join(show.Formats, ", "))
	c.flags.BoolVar(&c.look.Hex, "hex", false, "print byte strings as hex")
	c.flags.StringVar(&c.endpoints, "endpoints", p.Variable(EndpointsVariable), "comma-separated member names")
	c.flags.DurationVar(&c.timeout, "command-timeout", usualTimeout, "request timeout")
	name, args, err := c.find(args)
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
	case !slices.Contains(show.Formats, c.look.Format):
		return errFormat
	}
	err = run(c.flags.Args())
	if bad := (*request.Error)(nil); errors.As(err, &bad) {
		fmt.Fprintln(p.Stderr, "Error:", err)
		return shell.Exit(bad.Code)
	}
	return err
}

// find reads the words that name a command, and global flags before them. A word may be shortened.
func (c *client) find(args []string) (name string, rest []string, err error) {
	c.flags.SetInterspersed(false)
	defer c.flags.SetInterspersed(true)
	for commands[name] == nil {
		if err := c.flags.Parse(args); err != nil {
			return "", nil, err
		}
		if args = c.flags.Args(); len(args) == 0 || args[0] == "help" {
			return "", nil, pflag.ErrHelp
		}
		begun := strings.TrimSpace(name + " " + args[0])
		var fitting []string
		for _, known := range slices.Sorted(maps.Keys(commands)) {
			if after, fits := strings.CutPrefix(known, begun); fits {
				end, _, _ := strings.Cut(after, " ")
				fitting = append(fitting, begun+end)
			}
		}
		if len(slices.Compact(fitting)) != 1 {
			return "", nil, fmt.Errorf("the playground has no command %q; run help for a list", begun)
		}
		name, args = fitting[0], args[1:]
	}
	return name, args, nil
}

var errFormat = fmt.Errorf("unsupported output format: use one of %v", show.Formats)

func printAs(p *shell.Process, look show.Options, a show.Answer) error {
	printer, known := show.New(p.Stdout, look)
	if !known {
		return errFormat
	}
	return printer.Print(a)
}

func (c *client) print(a show.Answer) error { return printAs(c.Process, c.look, a) }

func (c *client) printf(format string, args ...any) error {
	_, err := fmt.Fprintf(c.Stdout, format, args...)
	return err
}

func (c *client) name() string { return c.Variable(ClientVariable) }

// all are the endpoints.
func (c *client) all() []string {
	if c.endpoints == "" {
		return c.stage.Members()
	}
	return strings.Split(c.endpoints, ",")
}

// at is the same client with one endpoint.
func (c client) at(endpoint string) *client {
	c.endpoints = endpoint
	return &c
}

// patient is the same client without a timeout.
func (c client) patient() *client {
	c.timeout = 0
	return &c
}

// beside runs fn in another thread of the command, until end is called.
func (c client) beside(fn func(*client)) (end func()) {
	return c.Go(func(p *shell.Process) {
		c.Process = p
		fn(&c)
	})
}

// dial tries the endpoints until one takes what try asks of it. left is the time that is left; 0:
// any.
func (c *client) dial(try func(member string, left time.Duration) error) error {
	begun := c.stage.Now()
	for tried := 1; ; tried++ {
		all, left := c.all(), time.Duration(0)
		if c.timeout != 0 {
			if left = begun + c.timeout - c.stage.Now(); left <= 0 {
				return fmt.Errorf("%w: cannot connect to %s", stage.ErrTimeout, strings.Join(all, ", "))
			}
		}
		err := rpctypes.Error(try(c.member(all[c.favourites[c.name()]%len(all)]), left))
		refused := err == stage.ErrRefused || len(all) > 1 && err == errLearner
		if refused || err == stage.ErrTimeout || err == stage.ErrLost {
			c.favourites[c.name()]++
		}
		if !refused {
			return err
		}
		if tried%len(all) == 0 {
			c.Sleep(dialPause)
		}
	}
}

var errLearner = rpctypes.Error(rpctypes.ErrGRPCNotSupportedForLearner)

// ask makes a call, and waits for its answer.
func ask[Resp proto.Message](c *client, r proto.Message) (response Resp, err error) {
	err = c.dial(func(member string, left time.Duration) (err error) {
		var giveUp func()
		defer func() {
			if giveUp != nil {
				giveUp() // which matters after a signal only
			}
		}()
		c.Wait(func(done func()) {
			call := stage.Call{Client: c.name(), Member: member, Request: proto.Clone(r), Patience: left}
			giveUp, err = c.stage.Call(call, func(m proto.Message, failed error) {
				response, _ = m.(Resp)
				err = failed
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

// asking is what runs for a command of one request and one answer.
func asking[Req, Resp proto.Message](
	c *client, read func([]string) (Req, error), tell func(Req, Resp) error,
) func([]string) error {
	return func(args []string) error {
		r, err := read(args)
		if err != nil {
			return err
		}
		response, err := ask[Resp](c, r)
		if err != nil {
			return err
		}
		return tell(r, response)
	}
}

// showing is asking for an answer that says all by itself.
func showing[Req, Resp proto.Message](
	c *client, read func([]string) (Req, error), shown func(Resp) show.Answer,
) func([]string) error {
	return asking(c, read, func(_ Req, r Resp) error { return c.print(shown(r)) })
}

// flagsOf registers a command's flags.
func flagsOf[F any, P interface {
	*F
	Register(*pflag.FlagSet)
}](c *client) P {
	f := P(new(F))
	f.Register(c.flags)
	return f
}
