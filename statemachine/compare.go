package statemachine

import (
	"bytes"
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/table"
)

// evaluator evaluates a request's compares, and finds its kept values: those that its puts with
// ignore_value keep. With a read set it reads no large value, and its error is ErrDeferred. Without
// one it reads them synchronously, and its error is a ValueError.
type evaluator struct {
	mvcc.Reader
	readSet *logentry.ReadSet
	copies  *table.Table[valueCopy] // used with readSet
}

// evalCompares reports whether all compares hold. One that fails decides the result, even if others
// cannot be evaluated.
func (e *evaluator) evalCompares(compares []*pb.Compare) (holds bool, evalErr error) {
	for _, c := range compares {
		holds, err := e.evalCompare(c)
		if !holds && err == nil {
			return false, nil
		}
		evalErr = cmp.Or(evalErr, err)
	}
	return evalErr == nil, evalErr
}

// evalCompare reports whether every key in the compare's range passes. An empty range is compared
// as a zero key-value, except that a value compare fails.
func (e *evaluator) evalCompare(c *pb.Compare) (holds bool, evalErr error) {
	found, fails := false, false
	e.Scan(mvcc.NewSpan(c.GetKey(), c.GetRangeEnd()), func(v *store.Version) bool {
		passes, err := e.evalVersion(c, v)
		found, fails, evalErr = true, !passes && err == nil, cmp.Or(evalErr, err)
		return !fails
	})
	switch {
	case e.Err() != nil:
		return false, e.Err()
	case !found:
		return c.GetTarget() != pb.Compare_VALUE && compareKV(c, store.KeyValue{}), nil
	case fails:
		return false, nil
	}
	return evalErr == nil, evalErr
}

// canEvaluate reports whether all compares and kept values of the branches taken are available.
func (e *evaluator) canEvaluate(r *pb.TxnRequest) bool {
	holds, evalErr := e.evalCompares(r.GetCompare())
	ops := r.GetFailure()
	if holds {
		ops = r.GetSuccess()
	}
	return evalErr == nil && !slices.ContainsFunc(ops, func(op *pb.RequestOp) bool {
		if put := op.GetRequestPut(); put.GetIgnoreValue() {
			if v := e.Get(put.Key); v != nil {
				_, err := e.value(v)
				return err != nil
			}
		}
		return op.GetRequestTxn() != nil && !e.canEvaluate(op.GetRequestTxn())
	})
}

var markUsedReadSet = mark.New("a compare of a large value is decided by the read set")

func (e *evaluator) evalVersion(c *pb.Compare, v *store.Version) (bool, error) {
	if c.GetTarget() != pb.Compare_VALUE {
		return compareKV(c, v.Fields()), nil
	}
	if logentry.IsEquality(c) && v.ValueSize() != len(c.GetValue()) {
		return c.GetResult() == pb.Compare_NOT_EQUAL, nil
	}
	if verdict := e.readSet.Verdict(c, v); verdict != logentry.NotRead {
		markUsedReadSet.Hit()
		return verdict == logentry.Pass, nil
	}
	value, err := e.value(v)
	return err == nil && compareKV(c, store.KeyValue{Value: value}), err
}

// needsReadSet reports whether v's value must not be read from the store: it is large, and the
// entry has a read set. The running request's own writes are always in memory.
func (e *evaluator) needsReadSet(v *store.Version) bool {
	readSet := e.readSet
	return readSet != nil && !readSet.Local && v.ValueSize() >= readSet.LargeSize && v.Main() <= e.Revision()
}

var markUsedHotCopy = mark.New("a request is decided by the copy of a hot key's value")

// value returns a version's value.
func (e *evaluator) value(v *store.Version) ([]byte, error) {
	if !e.needsReadSet(v) {
		return e.Value(v)
	}
	for _, kept := range e.readSet.Kept {
		if kept.Matches(v) {
			return kept.Value, nil
		}
	}
	if c, ok := e.copies.Get(valueCopy{key: string(v.Key())}); ok && c.created == v.Main() {
		markUsedHotCopy.Hit()
		return c.value, nil
	}
	return nil, ErrDeferred
}

// compareKV evaluates c for one version. As in etcd, a target_union of the wrong kind counts as
// zero, an unknown target compares as equal, and an unknown result always passes. CheckTxn refuses
// those, but stored logs may have them.
func compareKV(c *pb.Compare, f store.KeyValue) bool {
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
