package watch

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine"
)

// What etcd says of a watch that it refuses, to the letter.
const (
	reasonEmptyRange  = "mvcc: watcher range is empty"
	reasonDuplicateID = "mvcc: duplicate watch ID provided on the WatchStream"
)

var (
	markWatchRefused = mark.New("a watch is refused")
	markWatchFuture  = mark.New("a watch begins at a revision of the future")
)

// create makes a watcher and says so. The answer's revision is the head of the view: a watch without a start revision begins after it.
func (s *Stream) create(r *pb.WatchCreateRequest) {
	head, by, forbidden := s.judge(r)
	answer := Response{WatchID: EveryWatch, Revision: head, Created: true}
	key, end := r.GetKey(), r.GetRangeEnd()
	if len(key) == 0 {
		key = []byte{0} // the smallest key
	}
	sp, id := spanOf(key, end), r.GetWatchId()
	switch taken := s.inUse(id); {
	case forbidden != nil:
		answer.CancelReason = forbidden.Error()
	case r.GetStartRevision() < 0:
		answer.CancelReason = rpctypes.ErrCompacted.Error()
	case !sp.single() && !sp.open && sp.start >= sp.end:
		answer.CancelReason = reasonEmptyRange
	case id != 0 && taken:
		answer.CancelReason = reasonDuplicateID
	}
	if answer.CancelReason != "" {
		markWatchRefused.Hit()
		answer.Canceled = true
		s.answers = append(s.answers, answer)
		return
	}
	if id == 0 {
		id = s.chooseID()
	}
	s.compacted.trim()
	answer.WatchID = id
	s.answers = append(s.answers, answer)

	w := &watcher{id: id, next: r.GetStartRevision(), fragment: r.GetFragment(), notify: r.GetProgressNotify()}
	if w.next == 0 {
		w.next = head + 1
	}
	markWatchFuture.HitIf(w.next > head+1)
	s.watchers[id] = w
	s.place(w, s.topic(sp, head, by), kindOf(r), head)
	if s.options.May != nil {
		s.doubted.Store(true) // whoever tells of changes may not have known of this watch
	}
}

// authState tells states of users and roles apart.
type authState struct {
	on       bool
	revision uint64
}

func authOf(v *statemachine.View) (a authState) {
	a.on, a.revision = v.Auth()
	return a
}

// judge returns the revision that the member is at, the state of users and roles, and the error with which the client may not see what it asks for.
func (s *Stream) judge(r *pb.WatchCreateRequest) (head int64, by authState, forbidden error) {
	v := s.port.AcquireView()
	defer v.Release()
	if s.options.May != nil {
		key := r.GetKey()
		if len(key) == 0 {
			key = []byte{0}
		}
		forbidden = s.options.May(v, key, r.GetRangeEnd(), true)
		if len(s.watchers) == 0 {
			s.judged = authOf(v)
		}
	}
	return v.Revision(), authOf(v), forbidden
}

var markIDTaken = mark.Rare("a watch gets the next id but one, as the client has chosen the next itself")

// chooseID is the next id that is free, counting from 0.
func (s *Stream) chooseID() int64 {
	for s.inUse(s.nextID) {
		markIDTaken.Hit()
		s.nextID++
	}
	s.nextID++
	return s.nextID - 1
}

func kindOf(r *pb.WatchCreateRequest) (k kind) {
	for _, f := range r.GetFilters() {
		switch f {
		case pb.WatchCreateRequest_NOPUT:
			k |= withoutPuts
		case pb.WatchCreateRequest_NODELETE:
			k |= withoutDeletes
		}
	}
	if r.GetPrevKv() {
		k |= withPrevKV
	}
	return k
}

// topic finds or makes the topic of a range. Its interest is marked for what comes after the head. A watcher that starts at the head or
// before it catches up first.
func (s *Stream) topic(sp span, head int64, by authState) *topic {
	if t := s.bySpan[sp]; t != nil {
		return t
	}
	t := &topic{span: sp, slot: len(s.topics)}
	t.interest = &Interest{span: sp, wake: func() { s.wakeTopic(t) }}
	if s.options.May != nil {
		t.interest.doubt, t.interest.judged = s.wakeDoubted, by
	}
	s.bySpan[sp] = t
	s.topics = append(s.topics, t)
	s.port.Attach(t.interest, head+1)
	return t
}

var markShareBehind = mark.New("two watches that catch up share a cursor")

// place puts a new watcher into the cohort with its cursor.
func (s *Stream) place(w *watcher, t *topic, k kind, head int64) {
	if w.next > head {
		t.liveCohort(k, head+1).add(w)
		return
	}
	for _, c := range t.behind {
		if c.kind == k && c.next == w.next {
			markShareBehind.Hit()
			c.add(w)
			return
		}
	}
	c := &cohort{topic: t, kind: k, next: w.next}
	c.add(w)
	t.behind = append(t.behind, c)
	s.behind.push(c)
}

// liveCohort finds the live cohort of a kind, or makes one that has seen everything before next.
func (t *topic) liveCohort(k kind, next int64) *cohort {
	if t.live[k] == nil {
		t.live[k] = &cohort{topic: t, kind: k, live: true, next: next}
	}
	return t.live[k]
}

func (t *topic) dropBehind(c *cohort) {
	for i := range t.behind {
		if t.behind[i] == c {
			t.behind = append(t.behind[:i], t.behind[i+1:]...)
			return
		}
	}
}
