package follow

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// intake is the way of the source's events into the log. One round of it is one watch.
type intake struct {
	feed         port.Feed // nil: none is open
	feedEndpoint string
	// waits says that the feed has nothing, since waitsSince, when the source had the revision owed.
	waits      bool
	waitsSince port.Instant
	owed       int64
	// hung counts the watches in a row that have brought nothing.
	hung int
	// asking are the watches that find out how far the source is compacted.
	asking []asked
	// recopy says that the source has compacted past an unfinished copy.
	recopy bool
	// doubted says that the last watch did not begin with the shadow's newest revision.
	doubted bool
}

type asked struct {
	feed  port.Feed
	since port.Instant
}

func (l *Leader) closeFeed() {
	if l.feed != nil {
		l.feed.Close()
		l.feed, l.waits = nil, false
	}
}

var markFeedHangs = mark.Rare("a shadow's watch brings nothing, though the source goes on")

// checkFeeds ends the watches that hang, as at a member that is cut off.
func (l *Leader) checkFeeds() {
	for _, a := range l.asking {
		if l.ended || l.Now().Sub(a.since) > port.SourcePatience {
			a.feed.Close()
		}
	}
	switch {
	case !l.waits:
	case l.owed <= l.View().Revision():
		l.owed, l.waitsSince = l.head, l.Now()
	// The backlog of an open watch, as after a pause, burdens the source just as much.
	case l.farBehind() && l.Now().Sub(l.waitsSince) > l.Look/10:
		l.closeFeed()
	// Where all endpoints hang, the revision may be so large that the source needs longer to send it.
	case l.Now().Sub(l.waitsSince) > port.SourcePatience<<min(l.hung/len(l.Endpoints), 6):
		markFeedHangs.Hit()
		l.hung++
		l.leave(l.feedEndpoint)
		l.closeFeed()
	}
}

// takeIn opens a watch, copies a snapshot if one is needed, and then proposes events until
// something fails. The watch comes first, so that it does not lag by the time that the copy takes.
func (l *Leader) takeIn(done func(error)) {
	end := func(err error) {
		l.closeFeed()
		done(err)
	}
	l.survey(then(end, func() {
		endpoint := l.endpoint()
		l.askHead(endpoint, end, func(head int64) {
			l.askCompacted(endpoint, then(end, func() { l.watch(endpoint, head, end) }))
		})
	}))
}

func (l *Leader) watch(endpoint string, head int64, done func(error)) {
	v := l.View()
	f := v.Following()
	copies := f.Phase == statemachine.Copying && (l.recopy || f.Users == statemachine.UsersMark{})
	from := v.Revision()
	backlog := !copies && l.farBehind()
	if copies || backlog {
		from = head
	}
	// A copy is compared as soon as it is whole.
	version := l.statuses[endpoint].GetVersion()
	atCompacted := l.compacted == from+1 && f.Phase != statemachine.Copying
	if atCompacted && version == "" {
		done(fmt.Errorf("the source at %s has not reported its version", endpoint))
		return
	}
	if atCompacted && dropsDeletions(version) {
		done(errApart(fmt.Sprintf("the source has compacted to revision %d, which the shadow "+
			"lacks, and etcd %s drops that revision's deletions", l.compacted, version)))
		return
	}
	// The watch repeats a revision if it can. Some etcds lack deletions at the compacted one.
	if from <= max(1, l.compacted) {
		from++
	}
	l.feed, l.feedEndpoint = l.Source.Watch(endpoint, from), endpoint
	l.chores[choreIntake].problem = ""
	feed := l.feed
	pass := func() {
		v := l.View()
		p := &passage{Leader: l, feed: feed, done: done, last: v.Revision(), caughtUp: l.head,
			repeats: from <= v.Revision() && v.Revision() > v.CompactRevision(),
			hash:    v.Following().LastHash, pieces: pieces{after: v.Revision()}}
		p.next()
	}
	switch {
	case copies:
		l.copySnapshot(endpoint, then(done, pass))
	case backlog:
		l.readBacklog(endpoint, then(done, pass))
	default:
		pass()
	}
}

// dropsDeletions says whether a version of etcd compacts the deletions of the very revision that it
// compacts to. A watch from there gets half a revision.
func dropsDeletions(version string) bool {
	var minor, patch int
	_, _ = fmt.Sscanf(version, "3.%d.%d", &minor, &patch) // any other is a later one
	return minor == 4 && patch <= 33 || minor == 5 && patch <= 15
}

// passage passes the events of one feed on.
type passage struct {
	*Leader
	feed port.Feed
	done func(error)
	pieces
	// last is the revision that the shadow had at the beginning. Where the feed repeats it, its
	// changes must have this hash; repeated is that of those that have come.
	last           int64
	repeats        bool
	hash, repeated uint64
	beyond         bool // a later revision has come
	// caughtUp is the revision with which a copy is over.
	caughtUp int64
	// cancel is the response that has ended the watch. What has come before it is still proposed.
	cancel *pb.WatchResponse
}

// next proposes a piece, or waits for more events.
func (p *passage) next() {
	v := p.View()
	f := v.Following()
	if p.Leader.feed != p.feed || f.Stopped != "" || v.Revision() != p.after {
		p.done(nil)
		return
	}
	if f.Phase == statemachine.Copying && p.after >= p.caughtUp {
		p.turn(f.Step, statemachine.Shadowing, then(p.done, p.next))
		return
	}
	if c, ok := p.cut(p.PieceBytes); ok {
		p.propose(&statemachine.Follow{Kind: statemachine.FollowChanges, Changes: c},
			then(p.done, p.next))
		return
	}
	if p.cancel != nil {
		p.done(p.canceled(p.cancel))
		return
	}
	p.waits, p.waitsSince, p.owed = true, p.Now(), p.head
	p.feed.Next(func(all []*pb.WatchResponse, err error) {
		if p.waits = false; p.ended {
			return
		}
		if err != nil {
			p.leave(p.feedEndpoint)
			err = fmt.Errorf("the watch at %s: %w", p.feedEndpoint, err)
		}
		for i := 0; i < len(all) && err == nil; i++ {
			err = p.take(all[i])
		}
		then(p.done, p.next)(err)
	})
}

// take queues the events of a response.
func (p *passage) take(r *pb.WatchResponse) error {
	if r.GetCanceled() || r.GetCompactRevision() > 0 {
		p.cancel = r
		return nil
	}
	if err := checkCluster(r.GetHeader(), p.state()); err != nil {
		return err
	}
	for _, e := range r.GetEvents() {
		c := followed(e)
		switch {
		case c.Mod < p.last && !p.beyond: // the snapshot has it
		case c.Mod == p.last && !p.beyond:
			p.repeated = statemachine.ChangesHash(p.repeated, []statemachine.Followed{c})
		default:
			if err := p.checkRepeated(); err != nil {
				return err
			}
			p.queue, p.beyond, p.hung = append(p.queue, c), true, 0
		}
	}
	if p.open = r.GetFragment(); !p.open && p.repeated != 0 {
		return p.checkRepeated()
	}
	return nil
}

func followed(e *mvccpb.Event) statemachine.Followed {
	kv := e.GetKv()
	f := statemachine.KeyValue{Key: kv.GetKey(), Mod: kv.GetModRevision()}
	if e.GetType() == mvccpb.Event_PUT {
		f.Create, f.Number, f.Lease, f.Value = kv.GetCreateRevision(), kv.GetVersion(), kv.GetLease(), kv.GetValue()
	}
	return statemachine.Followed{KeyValue: f}
}

// checkRepeated holds the source to the revision with which the shadow ends. A compaction to that
// very revision may have changed it, so only the second watch that finds another one is believed.
func (p *passage) checkRepeated() error {
	if !p.repeats {
		return nil
	}
	again := p.doubted
	switch p.repeats, p.doubted = false, p.repeated != p.hash; {
	case !p.doubted:
		return nil
	case !again:
		return errNotYet
	}
	return errRestored(p.last)
}

func errRestored(revision int64) error {
	return errApart(fmt.Sprintf("the source no longer matches the shadow at revision %d: "+
		"it was restored", revision))
}

var markRecopy = mark.Rare("the source compacts past a copy, and another snapshot is taken")

// canceled says why the source has ended the watch.
func (p *passage) canceled(r *pb.WatchResponse) error {
	to := r.GetCompactRevision()
	if to == 0 {
		p.leave(p.feedEndpoint)
		return fmt.Errorf("%s has ended the watch: %s", p.feedEndpoint, r.GetCancelReason())
	}
	p.compacted = max(p.compacted, to)
	switch {
	case to <= p.after+1: // it was the repeated revision; the next watch does without
		return errNotYet
	case p.state().Phase == statemachine.Copying:
		markRecopy.Hit()
		p.recopy = true
		return errNotYet
	}
	return errApart(fmt.Sprintf("the source has compacted to revision %d, but the shadow is only "+
		"at %d", to, p.after))
}
