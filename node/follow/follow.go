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
	// sourceLeader is the source's leader as of the last survey.
	sourceLeader uint64
	deadline     deadline
	fence        *Fence

	tasks    [taskCount]task
	reported []string // see tell
	// usersSyncedAt is when a snapshot was last read for users, and loginsAtUserSync the login count then.
	usersSyncedAt    port.Instant
	loginsAtUserSync uint64
	// copying is the snapshot that is being copied, unless the lane reads it just now.
	copying *sourceSnapshot
	backoff fetchBackoff
	watchState
	compareState
	promotionState
}

// A chore is work that comes again and again, one round at a time.
type task struct {
	busy      bool
	due       port.Instant
	lastError string // of the last round
}

const (
	taskPoll = iota
	taskReplicate
	taskSync
	taskCompare
	taskPromote
	taskExpire
	taskPreflight
	taskReport
	taskCount
)

// New begins a term. The member must have applied an entry of it.
func New(o Options, h Host) *Leader {
	l := &Leader{Options: o, Host: h, usersSyncedAt: h.Now(), client: newClient(o, h),
		fence: cmp.Or(h.Fence, NewFence(o, h))}
	f := l.state()
	l.deadline = newDeadline(f, h.Now())
	if f.Equal > 0 { // leader changes must not postpone the users for ever
		l.usersSyncedAt = h.Now().Add(-time.Duration(max(0, h.UnixMs()-f.EqualUnixMs)) * time.Millisecond)
	}
	l.alarmSettlesAt = h.Now().Add(2 * port.SourcePatience)
	for i := range l.tasks {
		l.tasks[i].due = h.Now()
	}
	return l
}

// End gives back what is held. What is under way comes to nothing.
func (l *Leader) End() {
	l.closed = true
	if l.Fence == nil {
		l.fence.End()
	}
	l.closeWatch()
	l.closeStalledWatches()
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
	l.closeStalledWatches()
	l.fence.Tick()
	l.deadline.observe(f, l.Now())
	l.runIfDue(taskExpire, l.Look/10, l.cancelIfExpired)
	l.runIfDue(taskReport, l.Look, l.reportErrors)
	if f.Phase.Promoting() || f.Phase == statemachine.Thawing {
		l.runIfDue(taskPromote, l.Look/10, l.promote)
	} else {
		l.tasks[taskPromote].lastError = ""
	}
	if f.Stopped != "" {
		l.closeWatch()
		return
	}
	l.runIfDue(taskPoll, l.Look, l.pollSource)
	l.runIfDue(taskReplicate, l.Look/5, l.replicate)
	if !f.Phase.Promoting() {
		l.runIfDue(taskPreflight, l.Look, l.publishPreflight)
	}
	if f.Phase == statemachine.Shadowing {
		l.runIfDue(taskSync, 5*l.Look, l.syncLeasesAndUsers)
		l.runIfDue(taskCompare, l.Look, l.compareIfDue)
	}
}

// A step is work that takes more than a turn. It calls done once, unless the Leader has ended.
type asyncFunc = func(done func(error))

// runInOrder does steps one after the other, up to the first that fails.
func runInOrder(done func(error), steps ...asyncFunc) {
	if len(steps) == 0 {
		done(nil)
		return
	}
	steps[0](then(done, func() { runInOrder(done, steps[1:]...) }))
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

// errRetry ends a round in which nothing has gone wrong.
var errRetry = errors.New("not yet")

// errDiverged is why the source's history does not go on from the shadow's. It stops the shadow.
type errDiverged string

func (e errDiverged) Error() string { return string(e) }

// runIfDue begins a round of a chore, if one is due. The next comes a pause after its end.
func (l *Leader) runIfDue(id int, interval time.Duration, round asyncFunc) {
	t := &l.tasks[id]
	if t.busy || l.Now() < t.due {
		return
	}
	t.busy = true
	end := func(error) { t.busy, t.due = false, l.Now().Add(interval) }
	round(func(err error) {
		var diverged errDiverged
		switch t.lastError = ""; {
		case errors.As(err, &diverged):
			l.propose(&statemachine.Follow{Kind: statemachine.FollowStop, Text: string(diverged)}, end)
			return
		case err != nil && !errors.Is(err, errRetry):
			t.lastError = err.Error()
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
		case l.closed:
		case status.Code(err) == codes.FailedPrecondition &&
			!errors.Is(err, statemachine.ErrOvertaken):
			done(errors.New(status.Convert(err).Message()))
		case err != nil:
			done(errRetry)
		default:
			done(nil)
		}
	})
}

// reportErrors notes in the state what goes wrong, so that each member can say it.
func (l *Leader) reportErrors(done func(error)) {
	f := l.state()
	tasks := []int{taskPromote, taskPoll, taskReplicate, taskSync, taskCompare,
		taskPreflight}
	switch {
	case f.Stopped != "", f.Phase == statemachine.Thawing, f.Phase >= statemachine.Frozen:
		tasks = tasks[:1] // the source may well be away
	case f.Phase != statemachine.Shadowing:
		tasks = tasks[:3]
	}
	lastError := ""
	for _, id := range tasks {
		lastError = cmp.Or(lastError, l.tasks[id].lastError)
	}
	// A source that is away is asked at one endpoint after the other, and each has another error.
	awaiting := f.Phase >= statemachine.Frozen
	repeated := lastError != "" && f.Trouble != "" && slices.Contains(l.reported, lastError)
	if lastError == f.Trouble || repeated && !awaiting {
		done(nil)
		return
	}
	if lastError == "" || awaiting {
		l.reported = nil
	} else {
		l.reported = append(l.reported[max(0, len(l.reported)-maxReportedErrors):], lastError)
		l.Logger.Log(port.Warn, "failed to replicate from the source; will retry",
			"error", lastError)
	}
	l.propose(&statemachine.Follow{Kind: statemachine.FollowTrouble, Text: lastError}, done)
}

// maxReportedErrors is how many texts of one spell of trouble are remembered.
const maxReportedErrors = 16
