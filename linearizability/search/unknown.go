package search

import (
	"bytes"
	"cmp"
	"iter"
	"maps"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// pendingWrite is a write of unknown outcome, or the end of a lease.
type pendingWrite struct {
	// steps are the places at which it is known or guessed to have taken effect.
	steps []*step
	// repeats is set for a lease, whose id may be granted again.
	repeats bool
}

// candidate is a pending write with a choice of branches, so that its writes are fixed.
type candidate struct {
	*pendingWrite
	// template is its step, without a revision. A transaction's response has only the branches.
	template step
	keys     []*contestedKey
}

func (c *candidate) at(revision int64) *step {
	s := c.template
	s.revision = revision
	s.candidate = c
	return &s
}

// puts reports whether the candidate puts a key.
func (c *candidate) puts(key []byte) bool {
	for request := range c.template.parts() {
		if put, isPut := request.(*pb.PutRequest); isPut && bytes.Equal(put.GetKey(), key) {
			return true
		}
	}
	return false
}

// contestedKey is a key that candidates may change.
type contestedKey struct {
	key []byte
	// options are in order of their calls.
	options []option
	// conditional is set if a put gives the key a lease, or keeps its value or lease.
	conditional bool
	leases      []int64
}

// option is one effect of a candidate on a key: a put, the end of a lease, or else a deletion.
type option struct {
	*candidate
	put   *pb.PutRequest
	lease int64
}

// meets reports whether an option is the kind of write that is needed.
func (o option) meets(n need) bool {
	switch {
	case o.put != nil:
		return n.kind != aDeletion || o.put.GetLease() != 0
	case o.lease != 0 && n.lease != 0 && o.lease != n.lease:
		return false
	}
	return n.kind != aPut
}

// maxBranches limits the candidates of one transaction. Nesting multiplies them.
const maxBranches = 256

// branchChoices returns a response for each way through a transaction.
func (c *checker) branchChoices(txn *pb.TxnRequest) (choices []*pb.TxnResponse) {
	for _, succeeded := range []bool{true, false} {
		if !succeeded && len(txn.GetCompare()) == 0 {
			break
		}
		ops := branch(txn, succeeded)
		ways := [][]*pb.ResponseOp{make([]*pb.ResponseOp, len(ops))}
		for i, op := range ops {
			if op.GetRequestTxn() == nil {
				continue
			}
			var longer [][]*pb.ResponseOp
			for _, nested := range c.branchChoices(op.GetRequestTxn()) {
				for _, way := range ways {
					way = slices.Clone(way)
					way[i] = &pb.ResponseOp{Response: &pb.ResponseOp_ResponseTxn{ResponseTxn: nested}}
					longer = append(longer, way)
				}
			}
			c.incomplete = c.incomplete || len(longer) > maxBranches
			ways = longer[:min(len(longer), maxBranches)]
		}
		for _, way := range ways {
			choices = append(choices, &pb.TxnResponse{Succeeded: succeeded, Responses: way})
		}
	}
	return choices
}

// findCandidates lists the candidates under the keys that they may change.
func (c *checker) findCandidates() {
	var candidates []*candidate
	add := func(w *pendingWrite, operation int, call int64, request, response proto.Message) {
		candidates = append(candidates, &candidate{pendingWrite: w, template: step{writes: true,
			operation: operation, request: request, response: response, call: call, returned: never}})
	}
	for i, o := range c.history.Operations {
		if o.Response != nil {
			continue
		}
		w := new(pendingWrite)
		switch r := o.Request.(type) {
		case *pb.PutRequest, *pb.DeleteRangeRequest:
			add(w, i, o.Call, r, NoResponse(r))
		case *pb.TxnRequest:
			for _, choice := range c.branchChoices(r) {
				add(w, i, o.Call, r, choice)
			}
		}
	}
	keys := c.keysEverPut(candidates)
	byLease := map[int64][]*contestedKey{}
	for _, k := range keys {
		for _, lease := range k.leases {
			byLease[lease] = append(byLease[lease], k)
		}
	}
	for _, lease := range slices.Sorted(maps.Keys(byLease)) {
		end := &pb.LeaseRevokeRequest{ID: lease}
		add(&pendingWrite{repeats: true}, noOperation, 0, end, NoResponse(end))
	}
	slices.SortStableFunc(candidates, func(a, b *candidate) int {
		return cmp.Compare(a.template.call, b.template.call)
	})
	c.contested = keys
	for _, u := range candidates {
		list := func(o option, keys []*contestedKey) {
			u.keys = append(u.keys, keys...)
			for _, k := range keys {
				k.options = append(k.options, o)
			}
		}
		for request := range u.template.parts() {
			switch r := request.(type) {
			case *pb.PutRequest:
				list(option{candidate: u, put: r}, c.contestedIn(r.GetKey(), nil))
			case *pb.DeleteRangeRequest:
				list(option{candidate: u}, c.contestedIn(r.GetKey(), r.GetRangeEnd()))
			case *pb.LeaseRevokeRequest:
				list(option{candidate: u, lease: r.GetID()}, byLease[r.GetID()])
			}
		}
	}
	c.contested = slices.DeleteFunc(keys, func(k *contestedKey) bool { return len(k.options) == 0 })
}

// keysEverPut returns the keys that can exist, in order.
func (c *checker) keysEverPut(candidates []*candidate) []*contestedKey {
	keys := map[string]*contestedKey{}
	collect := func(s *step) {
		for request := range s.parts() {
			put, isPut := request.(*pb.PutRequest)
			if !isPut {
				continue
			}
			k := keys[string(put.GetKey())]
			if k == nil {
				k = &contestedKey{key: put.GetKey()}
				keys[string(k.key)] = k
			}
			if put.GetLease() != 0 && !slices.Contains(k.leases, put.GetLease()) {
				k.leases = append(k.leases, put.GetLease())
			}
			k.conditional = k.conditional || put.GetLease() != 0 || put.GetIgnoreValue()
		}
	}
	for _, s := range c.timeline {
		if s.writes {
			collect(s)
		}
	}
	for _, u := range candidates {
		collect(&u.template)
	}
	return slices.SortedFunc(maps.Values(keys), func(a, b *contestedKey) int {
		return bytes.Compare(a.key, b.key)
	})
}

// contestedIn returns the contested keys in a range.
func (c *checker) contestedIn(key, end []byte) []*contestedKey {
	from, _ := slices.BinarySearchFunc(c.contested, key, func(k *contestedKey, key []byte) int {
		return bytes.Compare(k.key, key)
	})
	to := from
	for to < len(c.contested) && inRange(c.contested[to].key, key, end) {
		to++
	}
	return c.contested[from:to]
}

// inferRevisions adds a candidate to the timeline if a response shows a version that only it can
// have written. It also fills putAt.
func (c *checker) inferRevisions() {
	c.putAt = map[int64][]byte{}
	ambiguous := map[int64]bool{}
	for _, s := range c.timeline {
		for kv, hasValue := range s.versionsShown() {
			revision := kv.GetModRevision()
			if c.writers[kv.GetCreateRevision()] == nil {
				c.putAt[kv.GetCreateRevision()] = kv.GetKey()
			}
			if c.writers[revision] != nil || ambiguous[revision] || revision > s.revision {
				continue
			}
			c.putAt[revision] = kv.GetKey()
			u := c.onlyAuthor(kv, hasValue)
			if u == nil || len(u.steps) > 0 || revision < 2 {
				ambiguous[revision] = hasValue
				continue
			}
			write := u.at(revision)
			write.shownBy = s
			u.steps = append(u.steps, write)
			c.writers[revision] = write
			c.timeline = append(c.timeline, write)
		}
	}
}

// onlyAuthor returns the candidate that may put a version, or nil if there is not exactly one.
func (c *checker) onlyAuthor(kv *mvccpb.KeyValue, hasValue bool) (author *candidate) {
	for _, k := range c.contestedIn(kv.GetKey(), nil) {
		for _, o := range k.options {
			if o.put == nil ||
				hasValue && !o.put.GetIgnoreValue() && !bytes.Equal(o.put.Value, kv.GetValue()) {
				continue
			}
			if author != nil {
				return nil
			}
			author = o.candidate
		}
	}
	return author
}

// versionsShown yields the versions in a step's response, and whether they have their values.
func (s *step) versionsShown() iter.Seq2[*mvccpb.KeyValue, bool] {
	return func(yield func(*mvccpb.KeyValue, bool) bool) {
		show := func(hasValue bool, kvs []*mvccpb.KeyValue) bool {
			return !slices.ContainsFunc(kvs, func(kv *mvccpb.KeyValue) bool {
				return kv != nil && !yield(kv, hasValue)
			})
		}
		each := func(kvs ...*mvccpb.KeyValue) bool { return show(true, kvs) }
		for _, event := range s.events {
			if !each(event.GetPrevKv()) || event.GetType() == mvccpb.Event_PUT && !each(event.Kv) {
				return
			}
		}
		for request, response := range s.parts() {
			more := true
			switch r := request.(type) {
			case *pb.RangeRequest:
				more = !s.readsNow(r) || show(!r.GetKeysOnly(), response.(*pb.RangeResponse).GetKvs())
			case *pb.PutRequest:
				more = !r.GetPrevKv() || each(response.(*pb.PutResponse).GetPrevKv())
			case *pb.DeleteRangeRequest:
				more = !r.GetPrevKv() || each(response.(*pb.DeleteRangeResponse).GetPrevKvs()...)
			}
			if !more {
				return
			}
		}
	}
}
