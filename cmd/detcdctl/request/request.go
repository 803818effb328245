// Package request parses etcdctl's command lines, and the input lines of txn and watch, into API
// requests. Flags, defaults, error messages and exit codes are etcdctl's. A command without flags
// is a function, such as LeaseGrant. One with flags is a type: call Register, parse the flags, and
// call Request.
//
// The package reads only the input that it is given, so it also runs without a network, as in a
// browser.
package request

import (
	"errors"
	"fmt"

	"github.com/spf13/pflag"
)

// Exit codes of etcdctl for invalid arguments.
const (
	Failed       = 1 // a non-numeric revision, or any later failure
	InvalidInput = 3 // bad stdin of txn or watch
	BadFeature   = 4 // an invalid flag value
	BadArgs      = 128
)

// Error is an argument error with its exit code.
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

// checkArgCount returns usage as an error unless there are n arguments.
func checkArgCount(args []string, n int, usage string) error {
	if len(args) != n {
		return badArgs("%s", usage)
	}
	return nil
}

// checkLeftover refuses the arguments after the first n. etcdctl drops them, so that an unquoted
// value is cut at its first space.
func checkLeftover(args []string, n int) error {
	if len(args) > n {
		return badArgs("too many arguments: expected at most %d, got %d. Quote an argument that "+
			"contains spaces", n, len(args))
	}
	return nil
}

// Exclusive returns an error if both flags are set.
func Exclusive(a bool, nameA string, b bool, nameB string) error {
	if a && b {
		return badArgs("`--%s` and `--%s` cannot be set at the same time, choose one", nameA, nameB)
	}
	return nil
}

// Serializable parses --consistency.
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
	openEnd  = "\x00" // range end for no upper bound
)

// RangeFlags are the flags of commands that take a key or a range of keys.
type RangeFlags struct{ Prefix, FromKey bool }

// Register adds the flags to a set.
func (f *RangeFlags) Register(fs *pflag.FlagSet) {
	fs.BoolVar(&f.Prefix, "prefix", false, "select all keys with the given prefix")
	fs.BoolVar(&f.FromKey, "from-key", false,
		"select all keys greater than or equal to the given key")
}

// Range converts a key and an optional range end into an API range. An empty end selects the single
// key.
func (f *RangeFlags) Range(args []string) (key, end string, err error) {
	if err := f.checkExclusive(); err != nil {
		return "", "", err
	}
	return f.parseRange(args)
}

func (f *RangeFlags) checkExclusive() error {
	return Exclusive(f.Prefix, "prefix", f.FromKey, "from-key")
}

// parseRange is Range without the check for conflicting flags.
func (f *RangeFlags) parseRange(args []string) (key, end string, err error) {
	key = args[0]
	switch {
	case len(args) > 1 && (f.Prefix || f.FromKey):
		return "", "", badArgs("too many arguments, only accept one argument when `--prefix` or `--from-key` is set")
	case len(args) > 1:
		return key, args[1], checkLeftover(args, 2)
	case (f.FromKey || f.Prefix) && key == "":
		return firstKey, openEnd, nil
	case f.FromKey:
		return key, openEnd, nil
	case f.Prefix:
		return key, PrefixEnd(key), nil
	}
	return key, "", nil
}

// PrefixEnd returns the range end for all keys with the prefix.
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
