package request

import "github.com/spf13/pflag"

// Lock holds the flags and arguments of lock, which needs a session, not a single request.
type Lock struct {
	TTL     int // seconds
	Name    string
	Command []string // runs under the lock; if empty, hold it until interrupted
}

// Register adds the flags to a set.
func (l *Lock) Register(fs *pflag.FlagSet) {
	fs.IntVar(&l.TTL, "ttl", 10, "session TTL in `seconds`")
}

// Arguments parses the positional arguments.
func (l *Lock) Arguments(args []string) error {
	if len(args) == 0 {
		return badArgs("lock takes a lock name argument and an optional command to execute")
	}
	l.Name = args[0]
	l.Command = args[1:]
	return nil
}

// Elect holds the flags and arguments of elect: campaign in the election Name with Proposal, or
// observe it with Listen.
type Elect struct {
	Listen         bool
	Name, Proposal string
}

// Register adds the flags to a set.
func (e *Elect) Register(fs *pflag.FlagSet) {
	fs.BoolVarP(&e.Listen, "listen", "l", false, "observe the election without campaigning")
}

// Arguments parses the positional arguments.
func (e *Elect) Arguments(args []string) error {
	switch {
	case len(args) != 1 && len(args) != 2:
		return badArgs("elect takes one election name argument and an optional proposal argument")
	case len(args) == 1 && !e.Listen:
		return badArgs("no proposal argument but -l not set")
	case len(args) == 2 && e.Listen:
		return badArgs("proposal given but -l is set")
	}
	e.Name = args[0]
	if !e.Listen {
		e.Proposal = args[1]
	}
	return nil
}
