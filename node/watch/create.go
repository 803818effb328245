package watch

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine"
)

// etcd's exact cancel reasons for a rejected watch.
const (
	reasonEmptyRange  = "mvcc: watcher range is empty"
	reasonDuplicateID = "mvcc: duplicate watch ID provided on the WatchStream"
)

var (
	markWatchRejected = mark.New("a watch create request is rejected")
	markWatchFuture   = mark.New("a watch starts at a future revision")
)

// create adds a watcher and queues the response, which carries the current revision. A watch
// without a start revision starts after it.
func (s *Stream) create(r *pb.WatchCreateRequest) {
	head, auth, authErr := s.authorize(r)
	if authErr == ErrReauthenticate {
		s.halted = true
		return
	}
	resp := Response{WatchID: EveryWatch, Revision: head, Created: true}
	key, end := r.GetKey(), r.GetRangeEnd()
	if len(key) == 0 {
		key = []byte{0} // the smallest key
	}
	sp, id := spanOf(key, end), r.GetWatchId()
	switch inUse := s.inUse(id); {
	case authErr != nil:
		resp.CancelReason = authErr.Error()
	case r.GetStartRevision() < 0:
		resp.CancelReason = rpctypes.ErrCompacted.Error()
	case !sp.single() && !sp.open && sp.start >= sp.end:
		resp.CancelReason = reasonEmptyRange
	case id != 0 && inUse:
		resp.CancelReason = reasonDuplicateID
	}
	if resp.CancelReason != "" {
		markWatchRejected.Hit()
		resp.Canceled = true
		s.controlResponses = append(s.controlResponses, resp)
		return
	}
	if id == 0 {
		id = s.allocateID()
	}
	s.compacted.trim()
	resp.WatchID = id
	s.controlResponses = append(s.controlResponses, resp)

	w := &watcher{id: id, next: r.GetStartRevision(), fragment: r.GetFragment(), progressNotify: r.GetProgressNotify()}
	if w.next == 0 {
		w.next = head + 1
		w.resumesEarly = true
	}
	w.sentUpTo = w.next - 1
	markWatchFuture.HitIf(w.next > head+1)
	s.progress.maxStart = max(s.progress.maxStart, w.next)
	s.watchers[id] = w
	s.addToCohort(w, s.topicFor(sp, head, auth), eventOptionsOf(r), head)
	if s.options.Authorize != nil {
		s.authStale.Store(true) // an auth change may have been announced before this watch existed
	}
}

// authState identifies a version of the users and roles.
type authState struct {
	enabled  bool
	revision uint64
	// sharedKey changes when the format upgrade retires the secret that has signed tokens.
	sharedKey bool
}

func authStateOf(v *statemachine.View) (a authState) {
	a.enabled, a.revision = v.Auth()
	a.sharedKey = len(v.TokenKey()) > 0
	return a
}

// authorize returns the current revision and auth state, and an error if the client may not read
// the requested range.
func (s *Stream) authorize(r *pb.WatchCreateRequest) (head int64, auth authState, authErr error) {
	v := s.port.AcquireView()
	defer v.Release()
	if s.options.Authorize != nil {
		key := r.GetKey()
		if len(key) == 0 {
			key = []byte{0}
		}
		authErr = s.options.Authorize(v, key, r.GetRangeEnd(), true)
		if len(s.watchers) == 0 {
			s.authState = authStateOf(v)
		}
	}
	return v.Revision(), authStateOf(v), authErr
}

var markIDTaken = mark.Rare("watch id allocation skips an id that the client has chosen")

// allocateID returns the next free watch id, counting from 0.
func (s *Stream) allocateID() int64 {
	for s.inUse(s.nextID) {
		markIDTaken.Hit()
		s.nextID++
	}
	s.nextID++
	return s.nextID - 1
}

func eventOptionsOf(r *pb.WatchCreateRequest) (options eventOptions) {
	for _, f := range r.GetFilters() {
		switch f {
		case pb.WatchCreateRequest_NOPUT:
			options |= noPut
		case pb.WatchCreateRequest_NODELETE:
			options |= noDelete
		}
	}
	if r.GetPrevKv() {
		options |= withPrevKV
	}
	return options
}

// topicFor returns the topic of a range, and creates it if needed. A new topic's interest is marked
// for revisions after head. A watcher that starts earlier catches up first.
func (s *Stream) topicFor(sp span, head int64, auth authState) *topic {
	if t := s.bySpan[sp]; t != nil {
		return t
	}
	t := &topic{span: sp, slot: len(s.topics)}
	t.watchedRange = &WatchedRange{span: sp, wake: func() { s.wakeTopic(t) }}
	if s.options.Authorize != nil {
		t.watchedRange.onAuthChange = s.handleAuthChange
		t.watchedRange.authState = auth
	}
	s.bySpan[sp] = t
	s.topics = append(s.topics, t)
	s.progress.allAttached = false
	s.port.Attach(t.watchedRange, head+1)
	return t
}

var markShareBehind = mark.New("two unsynced watchers share a cursor")

// addToCohort adds a new watcher to the cohort with the same cursor.
func (s *Stream) addToCohort(w *watcher, t *topic, options eventOptions, head int64) {
	if w.next > head {
		t.liveCohort(options, head+1).add(w)
		return
	}
	for _, c := range t.behind {
		if c.options == options && c.next == w.next {
			markShareBehind.Hit()
			c.add(w)
			return
		}
	}
	c := &cohort{topic: t, options: options, next: w.next}
	c.add(w)
	t.behind = append(t.behind, c)
	s.behind.push(c)
}

// liveCohort returns the live cohort for options. If there is none, it creates one at next.
func (t *topic) liveCohort(options eventOptions, next int64) *cohort {
	if t.live[options] == nil {
		t.live[options] = &cohort{topic: t, options: options, live: true, next: next}
	}
	return t.live[options]
}

func (t *topic) removeBehind(c *cohort) {
	for i := range t.behind {
		if t.behind[i] == c {
			t.behind = append(t.behind[:i], t.behind[i+1:]...)
			return
		}
	}
}
