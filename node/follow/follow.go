// Package follow is what the leader of a shadow does: it copies the source's snapshot, proposes the
// source's events, levels leases and users, compares hashes, and carries a promotion through.
// DESIGN.md has the design; statemachine/follow.go, what the requests do.
//
// A Leader lives for one term, and goes by the replicated state alone. So after any failure, and
// after a change of leader, it begins again from what the state says.
//
// Concurrency: all of it belongs to the member's turns, but for what is handed to the lane.
package follow

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Options are how often and how much. All but Backlog are required.
type Options struct {
	// Endpoints are the client URLs of the source's members.
	Endpoints []string
	// Look is the time between two questions for the source's revision and compaction. Leases
	// are levelled a fifth as often, and a promotion looks ten times as often.
	Look time.Duration
	// Compare is the time between two comparisons of hashes, and two copies of the users.
	Compare time.Duration
	// PieceBytes is about how large a request is at most.
	PieceBytes int
	// Backlog is how many missed revisions a watch may replay; 0: any number.
	Backlog int
}

// Host is the member.
type Host struct {
	Source port.Source
	// Lane reads snapshots, and hashes.
	Lane   port.Lane
	Logger port.Logger
	Now    func() port.Instant
	UnixMs func() int64 // the time of day
	// View returns the published view, unpinned: it is good for this turn.
	View func() *statemachine.View
	// Acquire returns it pinned.
	Acquire func() *statemachine.View
	// Propose puts a request into the log of this term, or never. When done is called without an
	// error, View has its effect.
	Propose func(r *statemachine.Follow, done func(error))
	// TokenKey makes a key for tokens that nobody can guess.
	TokenKey func() string
	// Fence is the member's own, which outlives terms. If it is nil, the Leader makes one.
	Fence *Fence
}

// Leader follows the source for one term.
type Leader struct {
	Options
	Host
	*client

	// compacted is the highest compaction that the source has told.
	compacted int64
	// leads is the source's leader as of the last survey.
	leads    uint64
	deadline deadline
	fence    *Fence

	chores [choreCount]chore
	told   []string // see tell
	// usersAt is when a snapshot was last read for users, and usersLogins the login count then.
	usersAt     port.Instant
	usersLogins uint64
	// copying is the snapshot that is being copied, unless the lane reads it just now.
	copying *fetched
	wasted  wasted
	intake
	hashing
	promotion
}

// A chore is work that comes again and again, one round at a time.
type chore struct {
	busy    bool
	due     port.Instant
	problem string // of the last round
}

const (
	choreLook = iota
	choreIntake
	choreLevel
	choreCompare
	chorePromote
	choreExpire
	chorePreflight
	choreTell
	choreCount
)

// New begins a term. The member must have applied an entry of it.
func New(o Options, h Host) *Leader {
	l := &Leader{Options: o, Host: h, usersAt: h.Now(), client: newClient(o, h),
		fence: cmp.Or(h.Fence, NewFence(o, h))}
	f := l.state()
	l.deadline = newDeadline(f, h.Now())
	if f.Equal > 0 { // leader changes must not postpone the users for ever
		l.usersAt = h.Now().Add(-time.Duration(max(0, h.UnixMs()-f.EqualUnixMs)) * time.Millisecond)
	}
	l.quietAt = h.Now().Add(2 * port.SourcePatience)
	for i := range l.chores {
		l.chores[i].due = h.Now()
	}
	return l
}

// End gives back what is held. What is under way comes to nothing.
func (l *Leader) End() {
	l.ended = true
	if l.Fence == nil {
		l.fence.End()
	}
	l.closeFeed()
	l.checkFeeds()
	if l.copying != nil {
		l.copying.close()
		l.copying = nil
	}
}

// Tick begins what is due.
func (l *Leader) Tick() {
	f := l.state()
	if !f.Phase.Follows() {
		l.End()
		return
	}
	l.checkFeeds()
	l.fence.Tick()
	l.deadline.observe(f, l.Now())
	l.begin(choreExpire, l.Look/10, l.expire)
	l.begin(choreTell, l.Look, l.tell)
	if f.Phase.Promoting() || f.Phase == statemachine.Thawing {
		l.begin(chorePromote, l.Look/10, l.promote)
	} else {
		l.chores[chorePromote].problem = ""
	}
	if f.Stopped != "" {
		l.closeFeed()
		return
	}
	l.begin(choreLook, l.Look, l.look)
	l.begin(choreIntake, l.Look/5, l.takeIn)
	if !f.Phase.Promoting() {
		l.begin(chorePreflight, l.Look, l.publishPreflight)
	}
	if f.Phase == statemachine.Shadowing {
		l.begin(choreLevel, 5*l.Look, l.level)
		l.begin(choreCompare, l.Look, l.compareIfDue)
	}
}

// A step is work that takes more than a turn. It calls done once, unless the Leader has ended.
type step = func(done func(error))

// inOrder does steps one after the other, up to the first that fails.
func inOrder(done func(error), steps ...step) {
	if len(steps) == 0 {
		done(nil)
		return
	}
	steps[0](then(done, func() { inOrder(done, steps[1:]...) }))
}

// then returns a done that goes on with next, or passes an error on.
func then(done func(error), next func()) func(error) {
	return func(err error) {
		if err != nil {
			done(err)
			return
		}
		next()
	}
}

// errNotYet ends a round in which nothing has gone wrong.
var errNotYet = errors.New("not yet")

// errApart is why the source's history does not go on from the shadow's. It stops the shadow.
type errApart string

func (e errApart) Error() string { return string(e) }

// begin begins a round of a chore, if one is due. The next comes a pause after its end.
func (l *Leader) begin(which int, pause time.Duration, round step) {
	c := &l.chores[which]
	if c.busy || l.Now() < c.due {
		return
	}
	c.busy = true
	end := func(error) { c.busy, c.due = false, l.Now().Add(pause) }
	round(func(err error) {
		var apart errApart
		switch c.problem = ""; {
		case errors.As(err, &apart):
			l.propose(&statemachine.Follow{Kind: statemachine.FollowStop, Text: string(apart)}, end)
			return
		case err != nil && !errors.Is(err, errNotYet):
			c.problem = err.Error()
		}
		end(nil)
	})
}

// propose proposes a request. That one fails says nothing of the source: the next round tries
// again.
// Only what the state refuses for its content is trouble, as that does not pass by itself.
func (l *Leader) propose(r *statemachine.Follow, done func(error)) {
	l.Propose(r, func(err error) {
		switch {
		case l.ended:
		case status.Code(err) == codes.FailedPrecondition &&
			!errors.Is(err, statemachine.ErrOvertaken):
			done(errors.New(status.Convert(err).Message()))
		case err != nil:
			done(errNotYet)
		default:
			done(nil)
		}
	})
}

// tell notes in the state what goes wrong, so that each member can say it.
func (l *Leader) tell(done func(error)) {
	f := l.state()
	chores := []int{chorePromote, choreLook, choreIntake, choreLevel, choreCompare,
		chorePreflight}
	switch {
	case f.Stopped != "", f.Phase == statemachine.Thawing, f.Phase >= statemachine.Frozen:
		chores = chores[:1] // the source may well be away
	case f.Phase != statemachine.Shadowing:
		chores = chores[:3]
	}
	trouble := ""
	for _, which := range chores {
		trouble = cmp.Or(trouble, l.chores[which].problem)
	}
	// A source that is away is asked at one endpoint after the other, and each has another error.
	awaiting := f.Phase >= statemachine.Frozen
	repeated := trouble != "" && f.Trouble != "" && slices.Contains(l.told, trouble)
	if trouble == f.Trouble || repeated && !awaiting {
		done(nil)
		return
	}
	if trouble == "" || awaiting {
		l.told = nil
	} else {
		l.told = append(l.told[max(0, len(l.told)-toldMost):], trouble)
		l.Logger.Log(port.Warn, "failed to replicate from the source; will retry",
			"error", trouble)
	}
	l.propose(&statemachine.Follow{Kind: statemachine.FollowTrouble, Text: trouble}, done)
}

// toldMost is how many texts of one spell of trouble are remembered.
const toldMost = 16
