package statemachine

import (
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/store"
)

// Unread are the key-values that an answer lacks, as they are not in memory. Applying names their
// versions. Whoever gives the answer reads them later, outside of the turn.
type Unread struct{ parts []unreadPart }

// unreadPart are versions, and how they come into the answer.
type unreadPart struct {
	*RangeResult
	fill func(*RangeResult)
}

// Load completes the answer. It may wait for the disk, and any goroutine may call it. pinned is the
// view that was the machine's published one during Apply. After its error, a ValueError, it may be
// called again.
func (u *Unread) Load(pinned *View) error {
	if slices.ContainsFunc(u.parts, func(p unreadPart) bool { return p.store != pinned.keys.store }) {
		panic("statemachine: an answer is read while a view of another machine is pinned")
	}
	return u.load()
}

func (u *Unread) load() (err error) {
	u.parts = slices.DeleteFunc(u.parts, func(p unreadPart) bool {
		unread := p.load()
		err = cmp.Or(err, unread)
		return unread == nil
	})
	return err
}

func (p unreadPart) load() error {
	if err := p.order(); err != nil {
		return err
	}
	if err := p.Load(); err != nil {
		return err
	}
	p.fill(p.RangeResult)
	return nil
}

// bytes is how much memory the answer takes at most.
func (u *Unread) bytes() (sum int64) {
	for _, p := range u.parts {
		sum += p.messageBytes()
	}
	return sum
}

var markUnread = mark.New("an answer names values that are not in memory")

// answerWith has versions come into the running request's answer: now, or by Unread.Load.
func (m *Machine) answerWith(p unreadPart) {
	if !p.atHand() || p.load() != nil {
		m.unread.parts = append(m.unread.parts, p)
	}
}

// takeUnread returns what the last request's answer lacks; nil: nothing.
func (m *Machine) takeUnread() *Unread {
	if len(m.unread.parts) == 0 {
		return nil
	}
	markUnread.Hit()
	u := new(m.unread)
	m.unread = Unread{}
	return u
}

// answerWithFormer is answerWith for versions that the request has replaced or deleted.
func (m *Machine) answerWithFormer(versions []*store.Version, fill func(*RangeResult)) {
	m.answerWith(unreadPart{&RangeResult{store: m.store, versions: versions, outside: true}, fill})
}

// answerOf returns the answer to a range without its key-values, and the part that brings them.
func answerOf(res *RangeResult) (*pb.RangeResponse, unreadPart) {
	resp := &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: res.Revision}, Count: res.Count}
	return resp, unreadPart{res, func(res *RangeResult) { resp.Kvs, resp.More = res.keyValues(), res.More }}
}

// keyValues are the key-values of a result that is loaded.
func (r *RangeResult) keyValues() []*mvccpb.KeyValue {
	if len(r.versions) == 0 {
		return nil
	}
	kvs := make([]*mvccpb.KeyValue, len(r.versions))
	for i := range kvs {
		kvs[i] = r.KeyValue(i)
	}
	return kvs
}

// atHand says whether order and Load need no disk.
func (r *RangeResult) atHand() bool {
	return !r.outside || r.keysOnly && r.unordered == nil ||
		!slices.ContainsFunc(r.versions, func(v *store.Version) bool { return !r.store.InMemory(v) })
}
