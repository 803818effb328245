package request

import (
	"errors"
	"io"

	"github.com/spf13/pflag"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// WatchFlags are the flags of watch, on the command line and in a line of its interactive mode.
type WatchFlags struct {
	rev                            int64
	prefix, prevKV, progressNotify bool
}

// Register adds the flags to a set.
func (f *WatchFlags) Register(fs *pflag.FlagSet) {
	fs.Int64Var(&f.rev, "rev", 0, "`revision` to start watching at (0: now)")
	fs.BoolVar(&f.prefix, "prefix", false, "select all keys with the given prefix")
	fs.BoolVar(&f.prevKV, "prev-kv", false, "also show the previous key-value pair")
	fs.BoolVar(&f.progressNotify, "progress-notify", false,
		"request periodic progress notifications")
}

// Watch is one watch: of a key or range, and the command to run for each event.
type Watch struct {
	Flags   WatchFlags
	Command []string

	rangeArgs []string // key and range end
}

// WatchKeys holds the key and range end from environment variables. If empty, the arguments supply
// them.
type WatchKeys struct{ Key, End string }

// Arguments parses the positional arguments. dash is the number of them before --, or -1.
func (w *Watch) Arguments(args []string, dash int, env WatchKeys) error {
	w.rangeArgs = args
	if dash >= 0 {
		w.rangeArgs = args[:dash]
		w.Command = args[dash:]
		if len(w.Command) == 0 {
			return errNoCommand
		}
	}
	if env.Key == "" {
		if len(w.rangeArgs) == 0 {
			return errArgs
		}
		return checkLeftover(w.rangeArgs, 2)
	}
	if len(w.rangeArgs) > 0 {
		return errArgsConflict
	}
	w.rangeArgs = []string{env.Key}
	if env.End != "" {
		w.rangeArgs = append(w.rangeArgs, env.End)
	}
	return nil
}

// CheckInteractive refuses arguments and flags beside -i, as each line of input has its own.
func (w *Watch) CheckInteractive(args []string) error {
	if len(args) > 0 || w.Flags != (WatchFlags{}) {
		return badArgs("watch -i takes keys and their options from stdin: give them there")
	}
	return nil
}

// ParseWatch parses the arguments after "watch" in a line of the interactive mode.
func ParseWatch(args []string, env WatchKeys) (*Watch, error) {
	w := &Watch{}
	fs := pflag.NewFlagSet("watch", pflag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.Usage = func() {}
	w.Flags.Register(fs)
	if err := fs.Parse(args); err != nil {
		return nil, err
	}
	return w, w.Arguments(fs.Args(), fs.ArgsLenAtDash(), env)
}

// Request returns the request that creates the watch.
func (w *Watch) Request() (*pb.WatchCreateRequest, error) {
	key, end := w.rangeArgs[0], ""
	switch f := &w.Flags; {
	case len(w.rangeArgs) == 2 && f.prefix:
		return nil, errors.New("`range_end` and `--prefix` are mutually exclusive")
	case len(w.rangeArgs) == 2:
		end = w.rangeArgs[1]
	case f.prefix && key == "":
		key, end = firstKey, openEnd
	case f.prefix:
		end = PrefixEnd(key)
	}
	return &pb.WatchCreateRequest{
		Key: []byte(key), RangeEnd: []byte(end),
		StartRevision: w.Flags.rev, PrevKv: w.Flags.prevKV, ProgressNotify: w.Flags.progressNotify,
	}, nil
}
