package request

import "github.com/spf13/pflag"

// Lock is what lock is asked for. It is no single request: a client keeps a lease alive for it.
type Lock struct {
	TTL     int // seconds
	Name    string
	Command []string // runs while the lock is held; none: it is held until interrupted
}

// Register adds the flags to a set.
func (f *Lock) Register(fs *pflag.FlagSet) {
	fs.IntVar(&f.TTL, "ttl", 10, "session TTL in `seconds`")
}

// Arguments fills in the arguments.
func (f *Lock) Arguments(args []string) error {
	if len(args) == 0 {
		return badArgs("lock takes a lock name argument and an optional command to execute")
	}
	f.Name, f.Command = args[0], args[1:]
	return nil
}

// Elect is what elect is asked for: to lead the election Name with a proposal, or, with Listen, to
// show who leads it.
type Elect struct {
	Listen         bool
	Name, Proposal string
}

// Register adds the flags to a set.
func (f *Elect) Register(fs *pflag.FlagSet) {
	fs.BoolVarP(&f.Listen, "listen", "l", false, "observe the election without campaigning")
}

// Arguments fills in the arguments.
func (f *Elect) Arguments(args []string) error {
	switch {
	case len(args) != 1 && len(args) != 2:
		return badArgs("elect takes one election name argument and an optional proposal argument")
	case len(args) == 1 && !f.Listen:
		return badArgs("no proposal argument but -l not set")
	case len(args) == 2 && f.Listen:
		return badArgs("proposal given but -l is set")
	}
	f.Name = args[0]
	if !f.Listen {
		f.Proposal = args[1]
	}
	return nil
}
