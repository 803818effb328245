package search

import (
	"bytes"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability/model"
)

// execution applies one step to the model. Its methods return nil if the response fits.
type execution struct {
	*checker
	step *step
	// before is the state before the step. now includes the step's writes so far.
	before, now store
}

// apply returns the state after a step, or why the step cannot follow that state.
func (c *checker) apply(before store, s *step, watches []*watch) (store, *mismatch) {
	e := &execution{checker: c, step: s, before: before, now: before}
	if s.watch != nil {
		return before, e.matchEvents()
	}
	if s.writes {
		e.now = store{keys: before.keys.Copy(), writer: s, oldKeys: before.keys}
	}
	// A wrong compare is reported last, as a key in the response says more about what is missing.
	var m, compare *mismatch
	for request, response := range s.parts() {
		switch r := request.(type) {
		case *pb.RangeRequest:
			if resp := response.(*pb.RangeResponse); resp != nil && s.readsNow(r) {
				m = e.read(r, resp)
			}
		case *pb.PutRequest:
			m = e.put(r, response.(*pb.PutResponse))
		case *pb.DeleteRangeRequest:
			m = e.delete(r, response.(*pb.DeleteRangeResponse))
		case *pb.LeaseRevokeRequest:
			m = e.revoke(r.GetID())
		case *pb.TxnRequest:
			if compare == nil {
				compare = e.compare(r.GetCompare(), response.(*pb.TxnResponse).GetSucceeded())
			}
		}
		if m != nil {
			return before, m
		}
	}
	switch {
	case compare != nil:
		return before, compare
	case !s.writes:
		return before, nil
	case len(e.now.changes) == 0:
		return before, e.nothingToDelete()
	}
	return e.now, e.matchSilence(watches)
}

// readsNow reports whether a range of the step reads the step's own revision.
func (s *step) readsNow(r *pb.RangeRequest) bool { return s.past || r.GetRevision() <= 0 }

func (e *execution) put(r *pb.PutRequest, resp *pb.PutResponse) *mismatch {
	old := e.now.get(r.GetKey())
	if resp != nil && r.GetPrevKv() && !old.is(resp.GetPrevKv(), false) {
		return e.wrongKey(r.GetKey(), old, resp.GetPrevKv())
	}
	if (r.GetIgnoreValue() || r.GetIgnoreLease()) && e.before.get(r.GetKey()) == nil {
		return e.mismatch(func() string { return "A put keeps a part of a key that does not exist." },
			e.needPut(r.GetKey()))
	}
	var before *model.Content
	if old != nil {
		before = &old.Content
	}
	v := &version{key: r.GetKey(), Content: model.AfterPut(r, before, e.step.revision), previous: old}
	e.now.keys.Set(v)
	e.now.changes = append(e.now.changes, change{v.key, v})
	return nil
}

func (e *execution) delete(r *pb.DeleteRangeRequest, resp *pb.DeleteRangeResponse) *mismatch {
	found := slices.Collect(e.now.within(r.GetKey(), r.GetRangeEnd()))
	if resp != nil && r.GetPrevKv() {
		if m := e.matchKeys(resp.GetPrevKvs(), false); m != nil {
			return m
		}
		if m := e.matchAbsent(found, resp.GetPrevKvs()); m != nil {
			return m
		}
		if len(resp.GetPrevKvs()) != len(found) {
			return e.wrongSelection(r.GetKey(), r.GetRangeEnd())
		}
	}
	if resp != nil && resp.GetDeleted() != int64(len(found)) {
		return e.wrongCount(r.GetKey(), r.GetRangeEnd(), found, resp.GetDeleted())
	}
	e.remove(found)
	return nil
}

func (e *execution) remove(versions []*version) {
	for _, v := range versions {
		e.now.keys.Delete(v)
		e.now.changes = append(e.now.changes, change{key: v.key})
	}
}

// revoke deletes a lease's keys. A response does not show whether there were any, so an answered
// revocation only checks that none is left. The deletion is the lease's candidate, like an expiry.
func (e *execution) revoke(lease int64) *mismatch {
	var attached []*version
	for v := range e.now.within(nil, allKeys) {
		if v.Lease == lease && lease != 0 {
			attached = append(attached, v)
		}
	}
	if e.step.writes || len(attached) == 0 {
		e.remove(attached)
		return nil
	}
	v := attached[0]
	n := e.needAny(v.key)
	n.after = v.Mod
	n.lease = lease
	return e.mismatch(func() string {
		return fmt.Sprintf("%s outlives its lease.", e.format(v.keyValue()))
	}, n).about(e.writers[v.Mod])
}

// compare checks a transaction's verdict. Even nested compares see the state before the step.
func (e *execution) compare(compares []*pb.Compare, succeeded bool) *mismatch {
	for _, c := range compares {
		holds, v := e.evaluate(c)
		switch {
		case holds:
		case succeeded:
			return e.wrongSuccess(c, v)
		default:
			return nil
		}
	}
	if succeeded {
		return nil
	}
	return e.wrongFailure(compares)
}

// evaluate reports whether all keys in a compare's range satisfy it. If not, it returns one that
// does not. A missing key has zeros for its numbers, and fails any compare of its value.
func (e *execution) evaluate(c *pb.Compare) (bool, *version) {
	empty := true
	for v := range e.before.within(c.GetKey(), c.GetRangeEnd()) {
		empty = false
		if !v.Satisfies(c) {
			return false, v
		}
	}
	return !empty || c.GetTarget() != pb.Compare_VALUE && new(model.Content).Satisfies(c), nil
}

// matchKeys checks that each key of a response is current.
func (e *execution) matchKeys(kvs []*mvccpb.KeyValue, keysOnly bool) *mismatch {
	for _, kv := range kvs {
		if v := e.now.get(kv.GetKey()); !v.is(kv, keysOnly) {
			return e.wrongKey(kv.GetKey(), v, kv)
		}
	}
	return nil
}

// matchAbsent checks that a response, whose keys are current, omits none of these versions.
func (e *execution) matchAbsent(versions []*version, kvs []*mvccpb.KeyValue) *mismatch {
	inOrder := func(v *version, kv *mvccpb.KeyValue) bool { return bytes.Equal(v.key, kv.GetKey()) }
	if slices.EqualFunc(versions, kvs, inOrder) {
		return nil
	}
	listed := keySet(kvs)
	for _, v := range versions {
		if !listed[string(v.key)] {
			return e.wrongKey(v.key, v, nil)
		}
	}
	return nil
}

func keySet(kvs []*mvccpb.KeyValue) map[string]bool {
	set := make(map[string]bool, len(kvs))
	for _, kv := range kvs {
		set[string(kv.GetKey())] = true
	}
	return set
}
