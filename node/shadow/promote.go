package shadow

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// promotionState is the leader's volatile state of a promotion.
type promotionState struct {
	// alarmSettlesAt is when no alarm request can still be in flight, even a former leader's.
	alarmSettlesAt port.Instant
	stepProgress
	// thawIndex is the endpoint that thaw tries next.
	thawIndex int
	// foreignEndpoints have responded as another cluster since the source last responded.
	foreignEndpoints []string
}

// stepProgress is this leader's progress within one step. Each phase change begins a new step.
type stepProgress struct {
	step          uint64
	startedAt     port.Instant
	catchUpTarget int64 // see requireCaughtUp
	// usersCopied is set once a snapshot was read for users, and alarmRaised once the alarm was
	// active.
	usersCopied, alarmRaised bool
	// thawCheck is nil until a thaw finds the alarm.
	thawCheck *thawCheck
	// abandonRound, if not nil, ends a round that waits for a download, which would delay a thaw.
	abandonRound func()
}

// errCancel is why a promotion must be cancelled.
type errCancel string

func (e errCancel) Error() string { return string(e) }

// promote runs one round of a promotion, or of its cancellation.
func (l *Leader) promote(finish func(error)) {
	f := l.state()
	step := f.Step
	if l.step != step {
		l.stepProgress = stepProgress{step: step, startedAt: l.Now()}
		l.backoff = fetchBackoff{}
	}
	done := func(err error) {
		if errors.As(err, new(errCancel)) {
			l.cancel(step, err.Error(), finish)
			return
		}
		finish(err)
	}
	switch f.Phase {
	case logentry.Thawing:
		if l.fence.neverRaised(f) { // any alarm is the source's own
			l.proposePhase(step, logentry.Shadowing, done)
			return
		}
		l.thaw(step, done)
	case logentry.Freezing:
		l.freeze(step, done)
	default:
		l.awaitSourceStop(f, done)
	}
}

func (l *Leader) proposePhase(step uint64, to logentry.Phase, done func(error)) {
	l.propose(&logentry.Follow{Kind: logentry.FollowTransition, Step: step, To: to}, done)
}

func (l *Leader) cancel(step uint64, reason string, done func(error)) {
	if l.state().Step != step {
		done(nil)
		return
	}
	l.Logger.Log(port.Warn, "cancelling the promotion", "why", reason)
	l.propose(&logentry.Follow{Kind: logentry.FollowCancel, Step: step, Text: reason}, done)
}

// freezeWindowError explains why the alarm may not be raised now. Waiting helps only if the command
// can renew.
func (l *Leader) freezeWindowError() error {
	if l.state().Promotion.DeadlineMs == 0 {
		return errCancel("the request to freeze the source is too old: repeat the command")
	}
	return errors.New("the source is frozen only while the promote command runs")
}

// setAlarm raises or clears the source's alarm, at an endpoint that was just verified. It first
// commits an entry, to confirm that this member leads and that the step is current. The alarm names
// no member, so it also freezes all members of a detcd source.
func (l *Leader) setAlarm(endpoint string, step uint64, action pb.AlarmRequest_AlarmAction,
	done func(error)) {
	l.proposePhase(step, l.state().Phase, then(done, func() {
		if action == pb.AlarmRequest_ACTIVATE && l.Now() >= l.deadline.freezeBy {
			done(l.freezeWindowError())
			return
		}
		l.alarmSettlesAt = l.Now().Add(2 * port.SourceTimeout)
		request := &pb.AlarmRequest{Action: action, Alarm: pb.AlarmType_CORRUPT}
		callOrFail(l.client, endpoint, request, done, func(*pb.AlarmResponse) { done(nil) })
	}))
}

// freeze does all slow work before it raises the alarm, to keep the freeze short.
func (l *Leader) freeze(step uint64, done func(error)) {
	if !l.state().Compared {
		runInOrder(done, l.requirePreflight, func(done func(error)) { l.compare(step, done) })
		return
	}
	endpoint := l.endpoint()
	l.checkFrozen(endpoint, done, func(frozen bool, head int64) {
		switch {
		case frozen:
			l.alarmRaised = true
			l.finishFreeze(step, head, done)
		case l.alarmRaised:
			done(errUnfrozen)
		default:
			l.raiseAlarm(endpoint, step, done)
		}
	})
}

func (l *Leader) raiseAlarm(endpoint string, step uint64, done func(error)) {
	runInOrder(done, l.requirePreflight,
		func(done func(error)) { l.syncLeases(step, false, done) },
		func(done func(error)) { l.syncUsersIfChanged(step, done) },
		l.requireCaughtUp,
		l.requirePreflight, // time has passed, and authentication may be enabled now
		func(done func(error)) { l.setAlarm(endpoint, step, pb.AlarmRequest_ACTIVATE, done) },
		func(done func(error)) {
			l.alarmRaised = true
			done(nil)
		})
}

func (l *Leader) syncUsersIfChanged(step uint64, done func(error)) {
	l.checkUsers(l.endpoint(), done, func(changed, enabledOnly bool) {
		if !changed && (!enabledOnly || l.usersCopied) {
			done(nil)
			return
		}
		l.syncUsers(step, then(done, func() {
			l.usersCopied = true
			done(nil)
		}))
	})
}

// requireCaughtUp prevents a freeze while the shadow lags. The shadow must have reached the
// source's revision as of the previous round.
func (l *Leader) requireCaughtUp(done func(error)) {
	revision, target := l.View().Revision(), l.catchUpTarget
	l.catchUpTarget = l.head
	switch {
	case revision >= cmp.Or(target, l.head):
		done(nil)
	case target == 0:
		done(errRetry)
	default:
		done(errors.New("the shadow lags, and does not freeze its source before it has caught up"))
	}
}

var markFrozenWhileBehind = mark.Rare("a source is frozen while the shadow is behind")

// finishFreeze completes the sync with a source that is frozen at revision final.
func (l *Leader) finishFreeze(step uint64, final int64, done func(error)) {
	if l.View().Revision() < final {
		markFrozenWhileBehind.Hit()
		done(errRetry)
		return
	}
	proof := l.fence.proof
	runInOrder(done,
		func(done func(error)) { l.fetchCompactRevision(l.endpoint(), done) },
		l.compact,
		func(done func(error)) { l.syncLeases(step, true, done) },
		func(done func(error)) {
			if proof == nil || proof.closed {
				done(errRetry)
				return
			}
			proof.verify(l.client, final, done)
		},
		func(done func(error)) {
			l.propose(&logentry.Follow{Kind: logentry.FollowTransition, Step: step,
				To: logentry.Frozen, Revision: final}, done)
		})
}

var (
	markUnverified      = mark.Rare("a source has stopped too long after its freeze was verified")
	markSourceRestarted = mark.Rare("a source that was stopped accepts connections again")
)

// awaitSourceStop acts on the fence's evidence until the source has stopped.
func (l *Leader) awaitSourceStop(f *statemachine.Following, done func(error)) {
	proof := l.fence.proof
	switch pending, asOf := proof.pendingStops(); {
	case proof.err != nil:
		done(proof.err)
	case l.head > f.Final:
		done(errUnfrozen)
	case len(pending) > 0 && f.Phase == logentry.Frozen:
		if !proof.isValid() {
			pending = append(pending, "the freeze is not verified: all members must run until it is")
		}
		done(errors.New(strings.Join(pending, "; ")))
	case len(pending) > 0:
		markSourceRestarted.Hit()
		l.proposePhase(f.Step, logentry.Frozen, done)
	case !proof.isValid():
		markUnverified.Hit()
		done(errCancel(fmt.Sprintf("the source's stop was not seen within %v of a verified freeze, "+
			"so it may have accepted more writes", maxGap)))
	case f.Phase == logentry.Frozen:
		l.proposePhase(f.Step, logentry.Silent, done)
	case f.Phase == logentry.Confirmed && asOf >= l.startedAt:
		l.proposePhase(f.Step, logentry.Promoted, done)
	default:
		done(nil)
	}
}

// thaw clears the alarm repeatedly, until no request to raise it can be in flight. It does so even
// if the source has diverged from the shadow, but never clears another cluster's alarm.
func (l *Leader) thaw(step uint64, done func(error)) {
	endpoint := l.Endpoints[l.thawIndex]
	settled := l.Now() >= l.alarmSettlesAt
	finish := func() {
		if !settled {
			done(nil)
			return
		}
		l.proposePhase(step, logentry.Shadowing, done)
	}
	onError := func(err error) {
		l.thawIndex = (l.thawIndex + 1) % len(l.Endpoints)
		if errors.As(err, new(errDiverged)) && !slices.Contains(l.foreignEndpoints, endpoint) {
			l.foreignEndpoints = append(l.foreignEndpoints, endpoint)
		}
		if len(l.foreignEndpoints) == len(l.Endpoints) {
			finish()
			return
		}
		done(errors.New(err.Error())) // unwrapped, so that it does not stop the shadow
	}
	l.fetchAlarms(endpoint, onError, func(r *pb.StatusResponse) {
		l.foreignEndpoints = nil
		switch listed, others := alarmsOf(r); {
		case !listed:
			finish()
		case slices.Contains(others, pb.AlarmType_NOSPACE) && !l.allAtLeast(6):
			l.fetchVersions(func(error) { // an unknown version counts as old
				if l.allAtLeast(6) {
					l.clearFreeze(endpoint, step, done)
					return
				}
				done(errors.New("the source also has a NOSPACE alarm, and etcd before 3.6 can " +
					"diverge if only one alarm is cleared: disarm both with etcdctl before any " +
					"member restarts"))
			})
		default:
			l.clearFreeze(endpoint, step, done)
		}
	})
}
