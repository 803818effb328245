package request

import (
	"io"
	"strconv"

	"github.com/spf13/pflag"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Put holds the flags of put, on the command line or in a transaction.
type Put struct {
	lease                            string
	prevKV, ignoreValue, ignoreLease bool
}

// Register adds the flags to a set.
func (p *Put) Register(fs *pflag.FlagSet) {
	fs.StringVar(&p.lease, "lease", "0", "hexadecimal `id` of the lease to attach to the key")
	fs.BoolVar(&p.prevKV, "prev-kv", false, "return the previous key-value pair")
	fs.BoolVar(&p.ignoreValue, "ignore-value", false, "keep the key's current value")
	fs.BoolVar(&p.ignoreLease, "ignore-lease", false, "keep the key's current lease")
}

// Request returns the put request. Without a value argument, it reads all of stdin.
func (p *Put) Request(args []string, stdin io.Reader) (*pb.PutRequest, error) {
	const usage = "put command needs 1 argument and input from stdin or 2 arguments"
	var value []byte
	switch {
	case len(args) == 0:
		return nil, badArgs(usage)
	case p.ignoreValue && len(args) > 1:
		return nil, badArgs("put command needs only 1 argument when 'ignore-value' is set")
	case p.ignoreValue:
	case len(args) > 1:
		if err := checkLeftover(args, 2); err != nil {
			return nil, err
		}
		value = []byte(args[1])
	default:
		data, err := io.ReadAll(stdin)
		if err != nil {
			return nil, badArgs("cannot read the value: %w", err)
		}
		if len(data) == 0 {
			return nil, badArgs(usage)
		}
		value = data
	}
	lease, err := strconv.ParseInt(p.lease, 16, 64)
	if err != nil {
		return nil, badArgs("bad lease ID (%w), expecting ID in Hex", err)
	}
	return &pb.PutRequest{
		Key: []byte(args[0]), Value: value, Lease: lease,
		PrevKv: p.prevKV, IgnoreValue: p.ignoreValue, IgnoreLease: p.ignoreLease,
	}, nil
}

// Del holds the flags of del, on the command line or in a transaction.
type Del struct {
	// MeansRange is --range, which skips the warning before a range deletion.
	MeansRange bool

	keys   RangeFlags
	prevKV bool
}

// Register adds the flags to a set.
func (d *Del) Register(fs *pflag.FlagSet) {
	d.keys.Register(fs)
	fs.BoolVar(&d.prevKV, "prev-kv", false, "return the deleted key-value pairs")
	fs.BoolVar(&d.MeansRange, "range", false, "delete the range without the warning and delay")
}

// Request returns the delete request.
func (d *Del) Request(args []string) (*pb.DeleteRangeRequest, error) {
	if len(args) == 0 || len(args) > 2 {
		return nil, badArgs("del command needs one argument as key and an optional argument as range_end")
	}
	key, end, err := d.keys.Range(args)
	if err != nil {
		return nil, err
	}
	return &pb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte(end), PrevKv: d.prevKV}, nil
}
