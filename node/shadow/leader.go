package shadow

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// This file declares Leader, which leads a shadow cluster. It copies the source's snapshot,
// replicates its events, syncs leases and users, compares hashes, and runs promotions. See
// DESIGN.md for the design, and statemachine/shadow.go for the effect of each request.
//
// A Leader lives for one term, and relies only on the replicated state. After any failure or leader
// change, it restarts from that state.
//
// Concurrency: everything runs in the member's event loop, except work passed to the lane.

// Options configure a shadow. All fields except Backlog are required.
type Options struct {
	// Endpoints are the client URLs of the source's members.
	Endpoints []string
	// PollInterval is the poll interval for the source's revision and compaction. Users are polled
	// as often, leases a fifth as often, and a promotion polls ten times as often.
	PollInterval time.Duration
	// Compare is the interval between hash comparisons, and between copies of the users of a source
	// that does not report their changes.
	Compare time.Duration
	// PieceBytes is the approximate size limit of a proposal.
	PieceBytes int
	// Backlog is how many missed revisions a watch may replay; 0 means unlimited.
	Backlog int
}

// Host is the interface to the local member.
type Host struct {
	Source port.Source
	// Lane reads snapshots and computes hashes.
	Lane   port.Lane
	Logger port.Logger
	Now    func() port.Instant
	UnixMs func() int64 // wall clock
	// View returns the published view, unpinned. It is valid for this turn.
	View func() *statemachine.View
	// Acquire returns the published view, pinned.
	Acquire func() *statemachine.View
	// Propose appends a request in this term, or not at all. When done is called without an error,
	// View reflects the request.
	Propose func(r *logentry.Follow, done func(error))
	// TokenKey generates a secret token signing key.
	TokenKey func() string
	// Fence is the member's fence, which outlives terms. If it is nil, the Leader creates one.
	Fence *Fence
}

// Leader follows the source for one term.
type Leader struct {
	Options
	Host
	*client

	// compacted is the highest compacted revision that the source has reported.
	compacted int64
	// sourceLeader is as of the last survey.
	sourceLeader uint64
	deadline     deadline
	fence        *Fence

	tasks    [taskCount]task
	reported []string // recent errors; see reportErrors
	// usersSyncedAt is when a snapshot was last read for users. None is before usersPausedUntil.
	usersSyncedAt, usersPausedUntil port.Instant
	// ttlsMissed is set from a failed request for a key's TTL until the source responds again.
	ttlsMissed bool
	// copying is the snapshot being copied. It is nil while the lane reads it.
	copying *sourceSnapshot
	backoff fetchBackoff
	watchState
	compareState
	promotionState
}

// A task is periodic work. At most one round runs at a time.
type task struct {
	busy      bool
	due       port.Instant
	lastError string // of the last round
}

const (
	taskPoll = iota
	taskReplicate
	taskLeases
	taskUsers
	taskCompare
	taskPromote
	taskExpire
	taskPreflight
	taskReport
	taskCount
)

// NewLeader returns the Leader for a term. The member must have applied an entry of that term.
func NewLeader(o Options, h Host) *Leader {
	l := &Leader{Options: o, Host: h, usersSyncedAt: h.Now(), client: newClient(o, h),
		fence: cmp.Or(h.Fence, NewFence(o, h))}
	f := l.state()
	l.deadline = newDeadline(f, h.Now())
	if f.Equal > 0 { // leader changes must not postpone the user sync forever
		l.usersSyncedAt = h.Now().Add(-time.Duration(max(0, h.UnixMs()-f.EqualUnixMs)) * time.Millisecond)
	}
	l.alarmSettlesAt = h.Now().Add(2 * port.SourceTimeout)
	for i := range l.tasks {
		l.tasks[i].due = h.Now()
	}
	return l
}

// End releases all resources, and abandons the work in progress.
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

// Tick starts the tasks that are due.
func (l *Leader) Tick() {
	f := l.state()
	if !f.Phase.Follows() {
		l.End()
		return
	}
	l.closeStalledWatches()
	l.fence.Tick()
	l.deadline.observe(f, l.Now())
	l.runIfDue(taskExpire, l.PollInterval/10, l.cancelIfExpired)
	l.runIfDue(taskReport, l.PollInterval, l.reportErrors)
	if l.abandonRound != nil && l.step != f.Step {
		l.abandonRound()
	}
	if f.Phase.Promoting() || f.Phase == logentry.Thawing {
		l.runIfDue(taskPromote, l.PollInterval/10, l.promote)
	} else {
		l.tasks[taskPromote].lastError = ""
	}
	if f.Stopped != "" {
		l.closeWatch()
		return
	}
	l.runIfDue(taskPoll, l.PollInterval, l.pollSource)
	l.runIfDue(taskReplicate, l.PollInterval/5, l.replicate)
	if !f.Phase.Promoting() {
		l.runIfDue(taskPreflight, l.PollInterval, l.publishPreflight)
	}
	if f.Phase == logentry.Shadowing {
		l.runIfDue(taskLeases, 5*l.PollInterval, l.pollLeases)
		l.runIfDue(taskUsers, l.PollInterval, l.pollUsers)
		l.runIfDue(taskCompare, l.PollInterval, l.compareIfDue)
	} else if f.Phase == logentry.Freezing && unprotected(f) {
		// Only this task resumes the replication, and the promotion waits for that.
		l.runIfDue(taskUsers, l.PollInterval, l.pollUsers)
	}
}

// An asyncFunc is work that spans turns. It calls done once, unless the Leader has ended.
type asyncFunc = func(done func(error))

// runInOrder runs steps sequentially, and stops at the first error.
func runInOrder(done func(error), steps ...asyncFunc) {
	if len(steps) == 0 {
		done(nil)
		return
	}
	steps[0](then(done, func() { runInOrder(done, steps[1:]...) }))
}

// then returns a callback that calls next on success, and passes an error to done.
func then(done func(error), next func()) func(error) {
	return func(err error) {
		if err != nil {
			done(err)
			return
		}
		next()
	}
}

// errRetry ends a round or a scan of rows early, without reporting a failure.
var errRetry = errors.New("not yet")

// errDiverged is why the source's history does not continue the shadow's. It stops the shadow.
type errDiverged string

func (e errDiverged) Error() string { return string(e) }

// runIfDue starts a round of a task, if one is due. The next is due an interval after it ends.
func (l *Leader) runIfDue(id int, interval time.Duration, round asyncFunc) {
	t := &l.tasks[id]
	if t.busy || l.Now() < t.due {
		return
	}
	t.busy = true
	reschedule := func(error) { t.busy, t.due = false, l.Now().Add(interval) }
	round(func(err error) {
		var diverged errDiverged
		t.lastError = ""
		switch {
		case errors.As(err, &diverged):
			l.propose(&logentry.Follow{Kind: logentry.FollowStop, Text: string(diverged)}, reschedule)
			return
		case err != nil && !errors.Is(err, errRetry):
			t.lastError = err.Error()
		}
		reschedule(nil)
	})
}

// propose proposes a request. A failure is unrelated to the source, and the next round retries.
// Only a rejection of the request's content is reported, as that is permanent.
func (l *Leader) propose(r *logentry.Follow, done func(error)) {
	l.Propose(r, func(err error) {
		switch {
		case l.closed:
		case status.Code(err) == codes.FailedPrecondition &&
			!errors.Is(err, statemachine.ErrStaleStep):
			done(errors.New(status.Convert(err).Message()))
		case err != nil:
			done(errRetry)
		default:
			done(nil)
		}
	})
}

// reportErrors replicates the current task error, so that every member can report it.
func (l *Leader) reportErrors(done func(error)) {
	f := l.state()
	tasks := []int{taskPromote, taskPoll, taskReplicate, taskLeases, taskUsers, taskCompare,
		taskPreflight}
	switch {
	case f.Stopped != "", f.Phase == logentry.Thawing, f.Phase >= logentry.Frozen:
		tasks = tasks[:1] // the source is expected to be down
	case f.Phase != logentry.Shadowing:
		tasks = tasks[:3]
	}
	lastError := ""
	for _, id := range tasks {
		lastError = cmp.Or(lastError, l.tasks[id].lastError)
	}
	// While the source is down, the endpoints are tried in turn, and each yields a different error.
	awaitingStop := f.Phase >= logentry.Frozen
	repeated := lastError != "" && f.LastError != "" && slices.Contains(l.reported, lastError)
	if lastError == f.LastError || repeated && !awaitingStop {
		done(nil)
		return
	}
	if lastError == "" || awaitingStop {
		l.reported = nil
	} else {
		l.reported = append(l.reported[max(0, len(l.reported)-maxReportedErrors.Get()):], lastError)
		l.Logger.Log(port.Warn, "failed to replicate from the source; will retry",
			"error", lastError)
	}
	l.propose(&logentry.Follow{Kind: logentry.FollowError, Text: lastError}, done)
}

// maxReportedErrors is how many errors of one outage are remembered.
var maxReportedErrors = mark.NewThreshold("follow.maxReportedErrors", 1, 16)
