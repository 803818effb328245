package statemachine

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
)

// An entry may need values that are not in memory: where it compares values or keeps one, or where its
// answer has them. A member reads these before it applies the entry, in a lane, so that its turn does
// not wait for the disk. Apply itself reads what is lacking all the same. That happens only where an
// answer depends on what was changed before it by the same entry.

// Absent is a value that an entry needs and that is not in memory.
type Absent struct {
	store *store
	of    *version
	kv    []byte
	slot  uint32
	held  *held
}

// Read brings the value. It may wait for the disk. Where it fails, Apply can't read it either: see
// Machine.Undecided.
func (a *Absent) Read() (err error) {
	a.kv, err = a.store.whole(a.of)
	return err
}

var markNeeds = mark.New("an entry waits for values that are not in memory")

// Needs returns values that have to be in memory before an entry is applied next; nil: it can be
// applied. When they are there (Bring), ask again. want is as in Apply.
func (m *Machine) Needs(e *Envelope, want bool) []Absent {
	if m.store.values.absent == 0 {
		return nil
	}
	n := needs{m: m, rd: m.reader(), want: want}
	for _, r := range e.Requests {
		n.request(r)
	}
	markNeeds.HitIf(len(n.found) > 0)
	return n.found
}

// Bring keeps values in memory until LetGo is called.
func (m *Machine) Bring(values []Absent) {
	o := &m.store.values
	for _, a := range values {
		if a.kv == nil || !o.holds(a.slot, a.held) {
			continue
		}
		now := *a.held
		now.kv = a.kv
		o.replace(a.slot, a.held, &now)
		o.brought = append(o.brought, fresh{a.slot, now.number})
	}
}

// LetGo lets go of what Bring has kept.
func (m *Machine) LetGo() {
	o := &m.store.values
	for _, f := range o.brought {
		if h := o.still(f); h != nil {
			now := *h
			now.kv = nil
			o.replace(f.slot, h, &now)
		}
	}
	o.brought = nil
}

// needs gathers what an entry needs.
type needs struct {
	m     *Machine
	rd    reader
	want  bool
	found []Absent
	slots map[uint32]bool // of found; looked up, never ranged over
	// misses counts how often a value was not in memory, also one that was found before.
	misses int
}

func (n *needs) version(v *version) bool {
	if v == nil || n.m.store.inMemory(v) {
		return true
	}
	n.misses++
	slot := v.outline().slot
	if n.slots[slot] {
		return true
	}
	if n.slots == nil {
		n.slots = map[uint32]bool{}
	}
	n.slots[slot] = true
	n.found = append(n.found, Absent{store: n.m.store, of: v, slot: slot, held: n.m.store.values.at(slot).Load()})
	return true
}

func (n *needs) span(key, end []byte) { n.spanAt(key, end, n.rd.rev) }

func (n *needs) spanAt(key, end []byte, rev int64) {
	if s := newSpan(key, end); s.point {
		n.version(n.rd.get(s.from, rev))
	} else {
		n.rd.visit(s, rev, n.version)
	}
}

func (n *needs) request(r *pb.InternalRaftRequest) {
	switch {
	case r.GetPut() != nil:
		n.put(r.Put)
	case r.GetDeleteRange() != nil:
		n.deleteRange(r.DeleteRange)
	case r.GetRange() != nil:
		n.read(r.Range)
	case r.GetTxn() != nil:
		before := n.misses
		reads := n.effects(r.Txn)
		if n.want && reads && n.misses == before { // else its branches can't be told yet
			t := txnRun{before: n.rd}
			t.decide(r.Txn)
			t.next = 0
			n.answers(&t, r.Txn)
		}
	}
}

func (n *needs) put(r *pb.PutRequest) {
	if r.GetIgnoreValue() || n.want && r.GetPrevKv() {
		n.span(r.GetKey(), nil)
	}
}

func (n *needs) deleteRange(r *pb.DeleteRangeRequest) {
	if n.want && r.GetPrevKv() {
		n.span(r.GetKey(), r.GetRangeEnd())
	}
}

// read finds what a range's answer has.
func (n *needs) read(r *pb.RangeRequest) {
	switch {
	case !n.want || r.GetCountOnly() || r.GetKeysOnly() && r.GetSortTarget() != pb.RangeRequest_VALUE:
	case r.GetSortTarget() == pb.RangeRequest_VALUE: // Range would read them to sort
		if rev := r.GetRevision(); rev <= 0 {
			n.span(r.GetKey(), r.GetRangeEnd())
		} else if rev <= n.rd.rev && rev >= n.rd.compacted {
			n.spanAt(r.GetKey(), r.GetRangeEnd(), rev)
		}
	default:
		if res, err := n.rd.Range(r); err == nil {
			for _, v := range res.versions {
				n.version(v)
			}
		}
	}
}

// effects finds all values that a transaction's effects may depend on, whatever its branch. reads says
// whether there are operations whose answers have values.
func (n *needs) effects(r *pb.TxnRequest) (reads bool) {
	for _, c := range r.GetCompare() {
		if c.GetTarget() == pb.Compare_VALUE {
			n.span(c.GetKey(), c.GetRangeEnd())
		}
	}
	for _, ops := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range ops {
			switch o := op.GetRequest().(type) {
			case *pb.RequestOp_RequestPut:
				if o.RequestPut.GetIgnoreValue() {
					n.span(o.RequestPut.GetKey(), nil)
				}
				reads = reads || o.RequestPut.GetPrevKv()
			case *pb.RequestOp_RequestTxn:
				reads = n.effects(o.RequestTxn) || reads
			case *pb.RequestOp_RequestRange, *pb.RequestOp_RequestDeleteRange:
				reads = true
			}
		}
	}
	return reads
}

// answers finds what the answers of the chosen branches have.
func (n *needs) answers(t *txnRun, r *pb.TxnRequest) {
	for _, op := range t.branch(r) {
		switch o := op.GetRequest().(type) {
		case *pb.RequestOp_RequestRange:
			n.read(o.RequestRange)
		case *pb.RequestOp_RequestPut:
			n.put(o.RequestPut)
		case *pb.RequestOp_RequestDeleteRange:
			n.deleteRange(o.RequestDeleteRange)
		case *pb.RequestOp_RequestTxn:
			n.answers(t, o.RequestTxn)
		}
	}
}
