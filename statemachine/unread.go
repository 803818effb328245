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
type Unread struct {
	parts []unreadPart
	// failed are the parts that could not be read so far, and err is why the first one could not.
	failed []unreadPart
	err    error
}

// unreadPart are versions, and how they come into the answer.
type unreadPart struct {
	*RangeResult
	fill func(*RangeResult)
}

// Load completes the answer in steps: each reads whole ranges until it has about so many bytes, and
// says whether there is more. It may wait for the disk, and any goroutine may call it. pinned is the
// view that was the machine's published one during Apply. The error, a ValueError, comes with the
// last step. Load may be called again after it.
func (u *Unread) Load(pinned *View, bytes int) (more bool, err error) {
	if len(u.parts) > 0 && u.parts[0].store != pinned.keys.store {
		panic("statemachine: an answer is read while a view of another machine is pinned")
	}
	return u.load(bytes)
}

func (u *Unread) load(bytes int) (more bool, err error) {
	for bytes > 0 && len(u.parts) > 0 {
		p := u.parts[0]
		u.parts[0], u.parts = unreadPart{}, u.parts[1:]
		for _, v := range p.versions {
			bytes -= v.Size()
		}
		if err := p.load(); err != nil {
			u.failed, u.err = append(u.failed, p), cmp.Or(u.err, err)
		}
	}
	if len(u.parts) > 0 {
		return true, nil
	}
	err, *u = u.err, Unread{parts: u.failed}
	return false, err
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
	if cap(res.versions) > 2*len(res.versions)+1 { // a limit or a filter has left little of a long list
		res.versions = append([]*store.Version(nil), res.versions...)
	}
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
