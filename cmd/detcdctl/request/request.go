// Package request turns the arguments of etcdctl's commands into requests of the API, also those in
// the lines of txn and watch. Flags, their defaults, and the texts and exit codes of what is wrong
// are etcdctl's. A command without flags is a function, such as LeaseGrant. One with flags is a
// type: Register its flags, have them parsed, and then ask for its Request.
//
// It talks to nobody and reads nothing but what it is given, so that it also runs where there is no
// network, as in a browser.
package request

import (
	"errors"
	"fmt"

	"github.com/spf13/pflag"
)

// Exit codes of etcdctl for arguments that are wrong.
const (
	Failed       = 1 // a revision that is no number; also the code of whatever fails later
	InvalidInput = 3 // standard input of txn and watch
	BadFeature   = 4 // a flag has a value that it cannot have
	BadArgs      = 128
)

// Error says what is wrong with the arguments. Code is the exit code for it.
type Error struct {
	Code int
	Err  error
}

func (e *Error) Error() string { return e.Err.Error() }

func (e *Error) Unwrap() error { return e.Err }

func fail(code int, format string, args ...any) error {
	return &Error{code, fmt.Errorf(format, args...)}
}

func badArgs(format string, args ...any) error { return fail(BadArgs, format, args...) }

// checkArgCount refuses another number of arguments, with a line that says what the command needs.
func checkArgCount(args []string, n int, usage string) error {
	if len(args) != n {
		return badArgs("%s", usage)
	}
	return nil
}

// Exclusive refuses two flags that are given together.
func Exclusive(a bool, nameA string, b bool, nameB string) error {
	if a && b {
		return badArgs("`--%s` and `--%s` cannot be set at the same time, choose one", nameA, nameB)
	}
	return nil
}

// Serializable reads --consistency.
func Serializable(consistency string) (bool, error) {
	switch consistency {
	case "s":
		return true, nil
	case "l":
		return false, nil
	}
	return false, fail(BadFeature, "unknown consistency flag %q", consistency)
}

const (
	firstKey = "\x00" // there is no empty key
	openEnd  = "\x00" // the end of a range without one
)

// RangeFlags are the flags of commands that take a key or a range of keys.
type RangeFlags struct{ Prefix, FromKey bool }

// Register adds the flags to a set.
func (f *RangeFlags) Register(fs *pflag.FlagSet) {
	fs.BoolVar(&f.Prefix, "prefix", false, "select all keys with the given prefix")
	fs.BoolVar(&f.FromKey, "from-key", false,
		"select all keys greater than or equal to the given key")
}

// Range turns a key, and perhaps the end of a range, into a range of the API: without an end it is
// the key alone.
func (f *RangeFlags) Range(args []string) (key, end string, err error) {
	if err := f.checkExclusive(); err != nil {
		return "", "", err
	}
	return f.parseRange(args)
}

func (f *RangeFlags) checkExclusive() error {
	return Exclusive(f.Prefix, "prefix", f.FromKey, "from-key")
}

// parseRange is Range for flags that are not exclusive, or were looked at before.
func (f *RangeFlags) parseRange(args []string) (key, end string, err error) {
	key = args[0]
	switch {
	case len(args) > 1 && (f.Prefix || f.FromKey):
		return "", "", badArgs("too many arguments, only accept one argument when `--prefix` or `--from-key` is set")
	case len(args) > 1:
		return key, args[1], nil
	case (f.FromKey || f.Prefix) && key == "":
		return firstKey, openEnd, nil
	case f.FromKey:
		return key, openEnd, nil
	case f.Prefix:
		return key, PrefixEnd(key), nil
	}
	return key, "", nil
}

// PrefixEnd is the end of the range of all keys that begin with prefix.
func PrefixEnd(prefix string) string {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] < 0xff {
			return prefix[:i] + string([]byte{prefix[i] + 1})
		}
	}
	return openEnd
}

var (
	errArgs         = errors.New("bad number of arguments")
	errArgsConflict = errors.New("bad number of arguments (found conflicting environment key)")
	errNoCommand    = errors.New("bad number of arguments (found separator --, but no commands)")
)
