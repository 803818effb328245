package follow

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// promotion is what a leader knows of one beside the state.
type promotion struct {
	// quietAt is when no request for the alarm can be on its way any more, be it a former leader's.
	quietAt port.Instant
	attempt
	// thawAt is the index of the endpoint for thawing, which tries them all.
	thawAt int
	// foreign are the endpoints at which another cluster has answered, since the source has last.
	foreign []string
}

// attempt is this leader's progress within one step.
type attempt struct {
	step    uint64
	beganAt port.Instant
	goal    int64 // see caughtUp
	// usersCopied says that a snapshot was read for users, and raised that the alarm was up.
	usersCopied, raised bool
}

// errCancel is why a promotion must be cancelled.
type errCancel string

func (e errCancel) Error() string { return string(e) }

// promote is one round of a promotion, or of calling one off.
func (l *Leader) promote(end func(error)) {
	f := l.state()
	step := f.Step
	if l.step != step {
		l.attempt = attempt{step: step, beganAt: l.Now()}
		l.wasted = wasted{}
	}
	done := func(err error) {
		if errors.As(err, new(errCancel)) {
			l.cancel(step, err.Error(), end)
			return
		}
		end(err)
	}
	switch f.Phase {
	case statemachine.Thawing:
		if l.fence.neverRaised(f) { // any alarm is the source's own
			l.turn(step, statemachine.Shadowing, done)
			return
		}
		l.thaw(step, done)
	case statemachine.Freezing:
		l.freeze(step, done)
	default:
		l.await(f, done)
	}
}

func (l *Leader) turn(step uint64, to statemachine.Phase, done func(error)) {
	l.propose(&statemachine.Follow{Kind: statemachine.FollowTurn, Step: step, To: to}, done)
}

func (l *Leader) cancel(step uint64, why string, done func(error)) {
	if l.state().Step != step {
		done(nil)
		return
	}
	l.Logger.Log(port.Warn, "cancelling the promotion", "why", why)
	r := &statemachine.Follow{Kind: statemachine.FollowCancel, Step: step, Text: why}
	if !l.storesPromotion() {
		r = &statemachine.Follow{Kind: statemachine.FollowAbort}
	}
	l.propose(r, done)
}

// unasked is why the alarm may not be raised now. Waiting helps only if the command can renew.
func (l *Leader) unasked() error {
	if l.state().Promotion.DeadlineMs == 0 {
		return errCancel("the request to freeze the source is too old: repeat the command")
	}
	return errors.New("the source is frozen only while the promote command runs")
}

// alarm changes the source's alarm, at an endpoint that has just been found to lead to it, once the
// log has shown that this member leads and that the step is the present one. It names no member: so
// it freezes all of detcd's, too.
func (l *Leader) alarm(endpoint string, step uint64, action pb.AlarmRequest_AlarmAction,
	done func(error)) {
	l.turn(step, l.state().Phase, then(done, func() {
		if action == pb.AlarmRequest_ACTIVATE && l.Now() >= l.deadline.freezesBy {
			done(l.unasked())
			return
		}
		l.quietAt = l.Now().Add(2 * port.SourcePatience)
		request := &pb.AlarmRequest{Action: action, Alarm: pb.AlarmType_CORRUPT}
		need(l.client, endpoint, request, done, func(*pb.AlarmResponse) { done(nil) })
	}))
}

// freeze does all that takes long before it raises the alarm, and only the rest under it.
func (l *Leader) freeze(step uint64, done func(error)) {
	if !l.state().Compared {
		inOrder(done, l.requirePreflight, func(done func(error)) { l.compare(step, done) })
		return
	}
	endpoint := l.endpoint()
	l.askFrozen(endpoint, done, func(frozen bool, head int64) {
		switch {
		case frozen:
			l.raised = true
			l.takeRest(step, head, done)
		case l.raised:
			done(errLifted)
		default:
			l.raise(endpoint, step, done)
		}
	})
}

func (l *Leader) raise(endpoint string, step uint64, done func(error)) {
	inOrder(done, l.requirePreflight,
		func(done func(error)) { l.levelLeases(step, false, done) },
		func(done func(error)) { l.levelUsersIfChanged(step, done) },
		l.caughtUp,
		l.requirePreflight, // time has passed, and authentication may be enabled now
		func(done func(error)) { l.alarm(endpoint, step, pb.AlarmRequest_ACTIVATE, done) },
		func(done func(error)) {
			l.raised = true
			done(nil)
		})
}

func (l *Leader) levelUsersIfChanged(step uint64, done func(error)) {
	l.askUsers(l.endpoint(), done, func(changed, blind bool) {
		if !changed && (!blind || l.usersCopied) {
			done(nil)
			return
		}
		l.levelUsers(step, then(done, func() {
			l.usersCopied = true
			done(nil)
		}))
	})
}

// caughtUp keeps the source from being frozen while the shadow lags far: it must have all that the
// source had at the end of the round before.
func (l *Leader) caughtUp(done func(error)) {
	has, goal := l.View().Revision(), l.goal
	switch l.goal = l.head; {
	case has >= cmp.Or(goal, l.head):
		done(nil)
	case goal == 0:
		done(errNotYet)
	default:
		done(errors.New("the shadow lags, and does not freeze its source before it has caught up"))
	}
}

var markRest = mark.Rare("a source is frozen, and the shadow lacks some of its revisions")

// takeRest brings the shadow level with a source that is frozen at a revision.
func (l *Leader) takeRest(step uint64, final int64, done func(error)) {
	if l.View().Revision() < final {
		markRest.Hit()
		done(errNotYet)
		return
	}
	proof := l.fence.proof
	inOrder(done,
		func(done func(error)) { l.askCompacted(l.endpoint(), done) },
		l.compact,
		func(done func(error)) { l.levelLeases(step, true, done) },
		func(done func(error)) {
			if proof == nil || proof.ended {
				done(errNotYet)
				return
			}
			proof.verify(l.client, final, done)
		},
		func(done func(error)) {
			l.propose(&statemachine.Follow{Kind: statemachine.FollowTurn, Step: step,
				To: statemachine.Frozen, Revision: final}, done)
		})
}

var (
	markUnverified = mark.Rare("a source has stopped too long after its freeze was verified")
	markRevived    = mark.Rare("a source that was stopped accepts connections again")
)

// await acts on the fence's evidence until the source has stopped.
func (l *Leader) await(f *statemachine.Following, done func(error)) {
	proof := l.fence.proof
	switch awaited, asOf := proof.awaited(); {
	case proof.broken != nil:
		done(proof.broken)
	case l.head > f.Final:
		done(errLifted)
	case len(awaited) > 0 && f.Phase == statemachine.Frozen:
		if !proof.holds() {
			awaited = append(awaited, "the freeze is not verified: all members must run until it is")
		}
		done(errors.New(strings.Join(awaited, "; ")))
	case len(awaited) > 0:
		markRevived.Hit()
		l.turn(f.Step, statemachine.Frozen, done)
	case !proof.holds():
		markUnverified.Hit()
		done(errCancel(fmt.Sprintf("the source's stop was not seen within %v of a verified freeze, "+
			"so it may have accepted more writes", maxGap)))
	case f.Phase == statemachine.Frozen:
		l.turn(f.Step, statemachine.Silent, done)
	case f.Phase == statemachine.Confirmed && asOf >= l.beganAt:
		l.turn(f.Step, statemachine.Promoted, done)
	default:
		done(nil)
	}
}

// thaw lifts the alarm, again and again until nobody can raise it any more. It does so whatever has
// become of the source's history. Another cluster's alarm is not this shadow's.
func (l *Leader) thaw(step uint64, done func(error)) {
	endpoint := l.Endpoints[l.thawAt]
	quiet := l.Now() >= l.quietAt
	over := func() {
		if !quiet {
			done(nil)
			return
		}
		l.turn(step, statemachine.Shadowing, done)
	}
	failed := func(err error) {
		l.thawAt = (l.thawAt + 1) % len(l.Endpoints)
		if errors.As(err, new(errApart)) && !slices.Contains(l.foreign, endpoint) {
			l.foreign = append(l.foreign, endpoint)
		}
		if len(l.foreign) == len(l.Endpoints) {
			over()
			return
		}
		done(errors.New(err.Error())) // trouble, and no reason for a stop
	}
	l.askAlarms(endpoint, failed, func(r *pb.StatusResponse) {
		l.foreign = nil
		switch listed, others := alarmsOf(r); {
		case !listed:
			over()
		case slices.Contains(others, pb.AlarmType_NOSPACE) && !l.allAtLeast(6):
			l.askVersions(func(error) { // an unknown version counts as old
				if l.allAtLeast(6) {
					l.alarm(endpoint, step, pb.AlarmRequest_DEACTIVATE, done)
					return
				}
				done(errors.New("the source also has a NOSPACE alarm, and etcd before 3.6 can " +
					"diverge if only one alarm is cleared: disarm both with etcdctl before any " +
					"member restarts"))
			})
		default:
			l.alarm(endpoint, step, pb.AlarmRequest_DEACTIVATE, done)
		}
	})
}
