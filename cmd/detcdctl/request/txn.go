package request

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// ReadTxn reads a transaction's comparisons, success requests and failure requests. Each section
// ends with an empty line. prompt is called before each. Only white space may follow the last; if
// interactive is set, ReadTxn checks that without waiting for more input.
func ReadTxn(input io.Reader, interactive bool, prompt func(section string)) (r *pb.TxnRequest, err error) {
	in, r := bufio.NewReader(input), &pb.TxnRequest{}
	prompt("compares")
	r.Compare, err = readSection(in, "compares", ParseCompare)
	if err == nil {
		prompt("success requests (get, put, del)")
		r.Success, err = readSection(in, "success requests", ParseOp)
	}
	if err == nil {
		prompt("failure requests (get, put, del)")
		r.Failure, err = readSection(in, "failure requests", ParseOp)
	}
	if err == nil {
		err = checkEnd(in, interactive)
	}
	if err == nil {
		return r, nil
	}
	if argErr := (*Error)(nil); !errors.As(err, &argErr) {
		err = &Error{InvalidInput, err}
	}
	return nil, err
}

// checkEnd refuses text after the last section. An empty line too many causes that, and has also
// moved requests into the wrong section.
func checkEnd(in *bufio.Reader, interactive bool) error {
	var rest io.Reader = in
	if interactive {
		rest = io.LimitReader(in, int64(in.Buffered()))
	}
	text, err := io.ReadAll(rest)
	if err == nil && strings.TrimSpace(string(text)) != "" {
		return errors.New("text follows the failure requests, so nothing was done: separate the " +
			"three sections by exactly one empty line")
	}
	return err
}

const txnFormatHelp = "Compares, success requests and failure requests each end with an empty line, " +
	"even if the section is empty."

// readSection parses lines up to an empty one. An earlier EOF is an error, as a partial transaction
// must not run.
func readSection[T any](in *bufio.Reader, name string, parse func(string) (T, error)) (all []T, err error) {
	for {
		line, err := in.ReadString('\n')
		if errors.Is(err, io.EOF) { // the error's first line is etcdctl's, for scripts
			return nil, fmt.Errorf("%w\nThe empty line after the %s is missing, so nothing was done.\n%s", err, name, txnFormatHelp)
		}
		if line = strings.TrimSpace(line); err != nil || line == "" {
			return all, err
		}
		item, err := parse(line)
		if err != nil {
			return nil, err
		}
		all = append(all, item)
	}
}

var compareOperators = map[string]pb.Compare_CompareResult{
	"=": pb.Compare_EQUAL, "!=": pb.Compare_NOT_EQUAL, "<": pb.Compare_LESS, ">": pb.Compare_GREATER,
}

// ParseCompare parses a comparison: TARGET("KEY") OPERATOR "VALUE".
func ParseCompare(line string) (*pb.Compare, error) {
	target, rest, found := strings.Cut(line, "(")
	if !found {
		return nil, fmt.Errorf("malformed comparison: %s", line)
	}
	var key, operator, value string
	unread := strings.NewReader(rest)
	n, err := fmt.Fscanf(unread, "%q) %s %q", &key, &operator, &value)
	result, known := compareOperators[operator]
	switch {
	case n != 3:
		return nil, fmt.Errorf("malformed comparison: %s; got %s(%q) %s %q", line, target, key, operator, value)
	case err != nil:
		return nil, fmt.Errorf("malformed comparison: %s (%w)", line, err)
	case !known:
		return nil, fmt.Errorf("malformed comparison: %s (unknown operator %s)", line, operator)
	case unread.Len() > 0:
		return nil, fmt.Errorf("malformed comparison: %s (text follows the value: write one "+
			"comparison per line)", line)
	case !utf8.ValidString(line):
		return nil, errEncoding
	}
	c := &pb.Compare{Key: []byte(key), Result: result}
	base := 10
	switch target {
	case "val", "value":
		c.Target = pb.Compare_VALUE
		c.TargetUnion = &pb.Compare_Value{Value: []byte(value)}
		return c, nil
	case "lease":
		base = 16
	case "ver", "version", "c", "create", "m", "mod":
	default:
		return nil, fmt.Errorf("malformed comparison: %s (unknown target %s)", line, target)
	}
	number, err := strconv.ParseInt(value, base, 64)
	if err != nil {
		return nil, fmt.Errorf("invalid txn compare request: %s", line)
	}
	switch target {
	case "ver", "version":
		c.Target = pb.Compare_VERSION
		c.TargetUnion = &pb.Compare_Version{Version: number}
	case "c", "create":
		c.Target = pb.Compare_CREATE
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: number}
	case "m", "mod":
		c.Target = pb.Compare_MOD
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: number}
	case "lease":
		c.Target = pb.Compare_LEASE
		c.TargetUnion = &pb.Compare_Lease{Lease: number}
	}
	return c, nil
}

// ParseOp parses a transaction's get, put or del, which may be abbreviated. Flags and arguments are
// as on the command line.
func ParseOp(line string) (*pb.RequestOp, error) {
	args, err := Words(line)
	if err != nil {
		return nil, err
	}
	if len(args) < 2 {
		return nil, fmt.Errorf("invalid txn compare request: %s", line)
	}
	abbreviates := func(name string) bool { return strings.HasPrefix(name, args[0]) && args[0] != "" }
	flags := pflag.NewFlagSet(args[0], pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.Usage = func() {}
	var (
		get Get
		put Put
		del Del
	)
	var build func([]string) (*pb.RequestOp, error)
	switch {
	case abbreviates("get"):
		get.Register(flags)
		build = func(args []string) (*pb.RequestOp, error) {
			r, err := get.Request(args)
			return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}, err
		}
	case abbreviates("put"):
		put.Register(flags)
		build = func(args []string) (*pb.RequestOp, error) {
			// The value cannot come from stdin, which holds the transaction.
			r, err := put.Request(args, strings.NewReader(""))
			return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}, err
		}
	case abbreviates("del"):
		del.Register(flags)
		build = func(args []string) (*pb.RequestOp, error) {
			r, err := del.Request(args)
			return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}, err
		}
	default:
		return nil, fmt.Errorf("invalid txn request: %s", line)
	}
	if err := flags.Parse(args[1:]); err != nil {
		return nil, fmt.Errorf("invalid txn request: %s", line)
	}
	return build(flags.Args())
}
