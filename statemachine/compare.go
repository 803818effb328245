package statemachine

import (
	"bytes"
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/internal/entry"
	"github.com/detcd/detcd/statemachine/internal/mvcc"
	"github.com/detcd/detcd/statemachine/internal/table"
	"github.com/detcd/detcd/statemachine/store"
)

// decider answers what a request's effect depends on: whether a compare holds, and which value a put
// keeps. With findings it reads no long value, and its error is ErrPutOff. Without, it reads them on
// the spot, and its error is a ValueError.
type decider struct {
	mvcc.Reader
	findings *entry.ReadSet
	copies   *table.Table[valueCopy] // with findings
}

// holdAll says whether all compares hold. One that fails decides, also where others can't be told.
func (d *decider) holdAll(cs []*pb.Compare) (holds bool, unknown error) {
	for _, c := range cs {
		holds, err := d.holds(c)
		if !holds && err == nil {
			return false, nil
		}
		unknown = cmp.Or(unknown, err)
	}
	return unknown == nil, unknown
}

// holds says whether every key in the compare's range passes. If there is no key, the compare looks
// at a version whose numbers are all zero; a compare of values fails then.
func (d *decider) holds(c *pb.Compare) (holds bool, unknown error) {
	found, fails := false, false
	d.Scan(mvcc.NewSpan(c.GetKey(), c.GetRangeEnd()), func(v *store.Version) bool {
		passes, err := d.passes(c, v)
		found, fails, unknown = true, !passes && err == nil, cmp.Or(unknown, err)
		return !fails
	})
	switch {
	case !found:
		return c.GetTarget() != pb.Compare_VALUE && passes(c, store.KeyValue{}), nil
	case fails:
		return false, nil
	}
	return unknown == nil, unknown
}

// knows says whether all can be told that a transaction depends on in the branches that it takes.
func (d *decider) knows(r *pb.TxnRequest) bool {
	holds, unknown := d.holdAll(r.GetCompare())
	ops := r.GetFailure()
	if holds {
		ops = r.GetSuccess()
	}
	return unknown == nil && !slices.ContainsFunc(ops, func(op *pb.RequestOp) bool {
		if put := op.GetRequestPut(); put.GetIgnoreValue() {
			if v := d.Get(put.Key); v != nil {
				_, err := d.value(v)
				return err != nil
			}
		}
		return op.GetRequestTxn() != nil && !d.knows(op.GetRequestTxn())
	})
}

var markByFindings = mark.New("a compare of a long value is decided by what the proposer has found")

func (d *decider) passes(c *pb.Compare, v *store.Version) (bool, error) {
	if c.GetTarget() != pb.Compare_VALUE {
		return passes(c, v.Fields()), nil
	}
	if entry.IsEquality(c) && v.ValueSize() != len(c.GetValue()) {
		return c.GetResult() == pb.Compare_NOT_EQUAL, nil
	}
	if found := d.findings.Verdict(c, v); found != entry.NotRead {
		markByFindings.Hit()
		return found == entry.Pass, nil
	}
	value, err := d.value(v)
	return err == nil && passes(c, store.KeyValue{Value: value}), err
}

// mayNotRead says whether a version's value is long, in a request with findings. What the running
// request has written itself is in memory.
func (d *decider) mayNotRead(v *store.Version) bool {
	f := d.findings
	return f != nil && !f.Local && v.ValueSize() >= f.LargeSize && v.Main() <= d.Revision()
}

var markByCopy = mark.New("a request is decided by the copy of a contested key's value")

// value returns a version's value.
func (d *decider) value(v *store.Version) ([]byte, error) {
	if !d.mayNotRead(v) {
		return d.Value(v)
	}
	for _, kept := range d.findings.Kept {
		if kept.Matches(v) {
			return kept.Value, nil
		}
	}
	if c, ok := d.copies.Get(valueCopy{key: string(v.Key())}); ok && c.main == v.Main() {
		markByCopy.Hit()
		return c.value, nil
	}
	return nil, ErrPutOff
}

// passes compares one version. If target_union is of another kind than the target, it counts as zero. With an unknown target, all are equal. With an
// unknown result, every comparison passes. So does etcd.
func passes(c *pb.Compare, f store.KeyValue) bool {
	var result int
	switch c.GetTarget() {
	case pb.Compare_VALUE:
		result = bytes.Compare(f.Value, c.GetValue())
	case pb.Compare_CREATE:
		result = cmp.Compare(f.Create, c.GetCreateRevision())
	case pb.Compare_MOD:
		result = cmp.Compare(f.Mod, c.GetModRevision())
	case pb.Compare_VERSION:
		result = cmp.Compare(f.Number, c.GetVersion())
	case pb.Compare_LEASE:
		result = cmp.Compare(f.Lease, c.GetLease())
	}
	switch c.GetResult() {
	case pb.Compare_EQUAL:
		return result == 0
	case pb.Compare_NOT_EQUAL:
		return result != 0
	case pb.Compare_GREATER:
		return result > 0
	case pb.Compare_LESS:
		return result < 0
	}
	return true
}
