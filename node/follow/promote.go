package follow

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// promotion is what a leader knows of one beside the state.
type promotion struct {
	// quietAt is when no request for the alarm can be on its way any more, be it a former leader's.
	quietAt port.Instant
	// thawed says that the source was seen not to be as it was frozen, and the state does not say so.
	thawed bool
	// freezing is the last step in which this leader has tried to freeze the source.
	freezing uint64
	goal     int64 // see caughtUp
	// foreign are the endpoints at which another cluster has answered, since the source has last.
	foreign []string
}

// promote is one round of a promotion, or of calling one off.
func (l *Leader) promote(done func(error)) {
	switch f := l.state(); {
	case f.Phase == statemachine.Thawing:
		l.thaw(f.Step, done)
	case f.Phase == statemachine.Freezing:
		l.thawed = false
		l.freeze(f.Step, done)
	default:
		l.await(f, done)
	}
}

func (l *Leader) turn(step uint64, to statemachine.Phase, done func(error)) {
	l.propose(&statemachine.Follow{Kind: statemachine.FollowTurn, Step: step, To: to}, done)
}

// alarm changes the source's alarm, at an endpoint that has just been found to lead to it, once the
// log has shown that this member leads and that the step is the present one. It names no member: so
// it freezes all of detcd's, too.
func (l *Leader) alarm(endpoint string, step uint64, action pb.AlarmRequest_AlarmAction,
	done func(error)) {
	l.turn(step, l.state().Phase, then(done, func() {
		l.quietAt = l.Now().Add(2 * port.SourcePatience)
		request := &pb.AlarmRequest{Action: action, Alarm: pb.AlarmType_CORRUPT}
		need(l, endpoint, request, done, func(*pb.AlarmResponse) { done(nil) })
	}))
}

// askListed says whether the source lists the alarm.
func (l *Leader) askListed(endpoint string, done func(error), next func(listed bool)) {
	need(l, endpoint, &pb.AlarmRequest{Action: pb.AlarmRequest_GET}, done, func(r *pb.AlarmResponse) {
		next(slices.ContainsFunc(r.GetAlarms(), func(a *pb.AlarmMember) bool {
			return a.GetAlarm() == pb.AlarmType_CORRUPT && a.GetMemberID() == 0
		}))
	})
}

// askFrozen says whether the alarm is up, and which revision the source has then. That it is listed
// is not enough: etcd 3.4 and 3.5 take writes again when their alarm NOSPACE begins or ends. So a
// write is tried that can change nothing, as no lease has the id 0.
func (l *Leader) askFrozen(done func(error), next func(up bool, head int64)) {
	endpoint := l.endpoint()
	found := func(up bool) {
		l.thawed = l.thawed || !up // also if this was the source's last answer
		l.askHead(endpoint, done, func(head int64) { next(up, head) })
	}
	l.askListed(endpoint, done, func(listed bool) {
		if !listed {
			found(false)
			return
		}
		ask(l, endpoint, &pb.LeaseRevokeRequest{}, func(_ *pb.LeaseRevokeResponse, err error) {
			switch {
			case is(err, rpctypes.ErrGRPCCorrupt):
				found(true)
			case err == nil, is(err, rpctypes.ErrGRPCLeaseNotFound):
				found(false)
			default:
				l.leave(endpoint)
				done(err)
			}
		})
	})
}

// raise raises the alarm. One that is listed and does not hold has to be lifted for that.
func (l *Leader) raise(step uint64, done func(error)) {
	endpoint := l.endpoint()
	l.askHead(endpoint, done, func(int64) {
		l.askListed(endpoint, done, func(listed bool) {
			activate := func() { l.alarm(endpoint, step, pb.AlarmRequest_ACTIVATE, done) }
			if listed && l.thawed {
				l.alarm(endpoint, step, pb.AlarmRequest_DEACTIVATE, then(done, activate))
				return
			}
			activate()
		})
	})
}

// freeze does all that takes long before it raises the alarm, and only the rest under it.
func (l *Leader) freeze(step uint64, done func(error)) {
	if l.freezing != step {
		l.freezing, l.goal, l.wasted = step, 0, wasted{}
	}
	l.askFrozen(done, func(up bool, head int64) {
		if up && l.state().Compared {
			l.takeRest(step, head, done)
			return
		}
		inOrder(done, l.survey, l.watched,
			func(done func(error)) {
				if l.state().Compared {
					done(nil)
					return
				}
				l.compare(step, done)
			},
			func(done func(error)) { l.levelLeases(step, false, done) },
			func(done func(error)) { l.levelUsersIfChanged(step, done) },
			l.caughtUp,
			func(done func(error)) { l.raise(step, done) })
	})
}

func (l *Leader) levelUsersIfChanged(step uint64, done func(error)) {
	l.askUsers(l.endpoint(), done, func(changed, _ bool) {
		if !changed {
			done(nil)
			return
		}
		l.levelUsers(step, true, done)
	})
}

// watched fails where a member of the source could not be seen to stop.
func (l *Leader) watched(done func(error)) {
	s := l.state().Source
	if s.Members = slices.Clone(s.Members); !slices.Equal(s.Endpoints, l.Endpoints) {
		for i := range s.Members { // the survey is of a leader with other flags
			if m := &s.Members[i]; !slices.Contains(l.Endpoints, m.Endpoint) {
				m.Endpoint = ""
			}
		}
	}
	if why := s.Unwatched(); len(why) > 0 {
		done(errors.New(strings.Join(why, "; ")))
		return
	}
	done(nil)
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
	inOrder(done,
		func(done func(error)) { l.askCompacted(l.endpoint(), done) },
		l.compact,
		func(done func(error)) { l.levelLeases(step, true, done) },
		func(done func(error)) { l.levelUsers(step, true, done) },
		l.survey, l.watched,
		func(done func(error)) {
			l.askFrozen(done, func(up bool, head int64) {
				if !up || head != final {
					done(errNotYet)
					return
				}
				l.propose(&statemachine.Follow{Kind: statemachine.FollowTurn, Step: step,
					To: statemachine.Frozen, Revision: final}, done)
			})
		})
}

var (
	markRefreeze = mark.Rare("a frozen source has changed, and its promotion begins again")
	markRevived  = mark.Rare("a source that was stopped accepts connections again")
)

// await waits for the source to stop, and looks meanwhile that it stays as it was frozen.
func (l *Leader) await(f *statemachine.Following, done func(error)) {
	step, phase := f.Step, f.Phase
	l.probe(func(stopped bool) {
		l.watched(func(err error) { l.thawed = l.thawed || err != nil || l.head > f.Final })
		switch {
		case l.thawed:
			markRefreeze.Hit()
			l.turn(step, statemachine.Freezing, done)
		case stopped && phase == statemachine.Frozen:
			l.turn(step, statemachine.Silent, done)
		case stopped && phase == statemachine.Confirmed:
			l.turn(step, statemachine.Promoted, done)
		case stopped:
			done(nil)
		case phase != statemachine.Frozen:
			markRevived.Hit()
			l.turn(step, statemachine.Frozen, done)
		default:
			l.guard(func(err error) {
				if !errors.As(err, new(errApart)) {
					err = nil // it is being stopped
				}
				done(err)
			})
		}
	})
}

// probe says whether all endpoints refuse connections.
func (l *Leader) probe(next func(stopped bool)) {
	left, stopped := len(l.Endpoints), true
	for _, endpoint := range l.Endpoints {
		l.Source.Probe(endpoint, func(refused bool) {
			stopped = stopped && refused
			if left--; left == 0 && !l.ended {
				next(stopped)
			}
		})
	}
}

// guard looks for what a frozen source still lets change: its alarm, its users and its members.
func (l *Leader) guard(done func(error)) {
	l.askFrozen(done, func(bool, int64) {
		l.askUsers(l.endpoint(), done, func(changed, _ bool) {
			l.thawed = l.thawed || changed
			l.survey(done)
		})
	})
}

// thaw lifts the alarm, again and again until nobody can raise it any more. It does so whatever has
// become of the source's history. Another cluster's alarm is not this shadow's.
func (l *Leader) thaw(step uint64, done func(error)) {
	endpoint, quiet := l.endpoint(), l.Now() >= l.quietAt
	over := func() {
		if !quiet {
			done(nil)
			return
		}
		l.turn(step, statemachine.Shadowing, done)
	}
	failed := func(err error) {
		if errors.As(err, new(errApart)) && !slices.Contains(l.foreign, endpoint) {
			l.foreign = append(l.foreign, endpoint)
		}
		if len(l.foreign) == len(l.Endpoints) {
			over()
			return
		}
		done(errors.New(err.Error())) // trouble, and no reason for a stop
	}
	need(l, endpoint, HeadRequest(), failed, func(*pb.RangeResponse) {
		l.foreign = nil
		l.askListed(endpoint, failed, func(listed bool) {
			if !listed {
				over()
				return
			}
			l.alarm(endpoint, step, pb.AlarmRequest_DEACTIVATE, done)
		})
	})
}
