package shadow

import (
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// maxGap is the longest time between the last verified freeze and the source's observed stop.
const maxGap = 15 * time.Second

const (
	errUnfrozen       = errCancel("the source's alarm was lifted, or no longer blocks writes")
	errUsersChanged   = errCancel("the source's users or roles changed during the freeze; review them")
	errMembersChanged = errCancel("the source's membership changed during the freeze")
)

// Fence verifies that the source cannot have accepted a write since a promotion froze it with a
// CORRUPT alarm. Every member runs one, so that the evidence survives a leader change. It proposes
// nothing.
type Fence struct {
	options Options
	host    Host
	proof   *proof // nil outside a promotion
	// freezingStep is the last Following.Step seen in the phase Freezing.
	freezingStep uint64
}

// NewFence returns an idle fence.
func NewFence(o Options, h Host) *Fence { return &Fence{options: o, host: h} }

// Tick starts the checks that are due.
func (f *Fence) Tick() {
	state := f.host.View().Following()
	if f.proof != nil && (!state.Phase.Promoting() || state.Promotion.Began != f.proof.promotionID) {
		f.End()
	}
	if !state.Phase.Promoting() {
		return
	}
	if state.Phase == logentry.Freezing {
		f.freezingStep = state.Step
	}
	if f.proof == nil {
		f.proof = &proof{client: newClient(f.options, f.host), now: f.host.Now,
			interval: f.options.PollInterval / 10, promotionID: state.Promotion.Began,
			due: f.host.Now()}
	}
	f.proof.tick(state)
}

// neverRaised reports whether the present step has ended a promotion before it could raise the
// alarm. The state alone can't distinguish that from an abort that is to clear a leftover alarm.
func (f *Fence) neverRaised(state *statemachine.Following) bool {
	return !state.Compared && state.Step == f.freezingStep+1
}

// End closes the fence's streams and discards its evidence.
func (f *Fence) End() {
	if f.proof == nil {
		return
	}
	f.proof.closed = true
	for _, m := range f.proof.members {
		if m.stream != nil {
			m.stream.Close()
		}
	}
	f.proof = nil
}

// proof is one member's evidence about one promotion.
type proof struct {
	*client
	now         func() port.Instant
	interval    time.Duration
	promotionID uint64
	members     []*memberProbe

	busy bool
	due  port.Instant
	// voters are as of the last verification, or nil if there was none.
	voters []uint64
	// verifiedAt is when the source was last known to be unable to write.
	verifiedAt port.Instant
	// err is why the promotion must not complete. It is final.
	err error
}

func (p *proof) tick(f *statemachine.Following) {
	if p.err != nil {
		return
	}
	for _, m := range f.Source.Members {
		p.observe(p.member(m))
	}
	if f.Phase < logentry.Frozen {
		return
	}
	p.extend()
	if p.busy || p.now() < p.due {
		return
	}
	p.busy = true
	p.verify(p.client, f.Final, func(err error) {
		p.busy = false
		p.due = p.now().Add(2 * p.interval)
		if isDenied(err) { // the shadow had access when it froze the source
			err = errUsersChanged
		}
		if errors.As(err, new(errCancel)) || errors.As(err, new(errDiverged)) {
			p.err = err
		}
	})
}

// isValid reports whether the evidence is at most maxGap old.
func (p *proof) isValid() bool { return p.voters != nil && p.now().Sub(p.verifiedAt) <= maxGap }

// extend carries the evidence forward while too many voters are down for a quorum.
func (p *proof) extend() {
	if !p.isValid() {
		return
	}
	var downTimes []port.Instant
	for _, m := range p.state().Source.Members {
		if observedAt, down := p.isDown(p.member(m)); down && slices.Contains(p.voters, m.ID) {
			downTimes = append(downTimes, observedAt)
		}
	}
	if needed := (len(p.voters) + 1) / 2; len(downTimes) >= needed {
		slices.Sort(downTimes)
		p.verifiedAt = max(p.verifiedAt, downTimes[len(downTimes)-needed])
	}
}

// verify checks that the source is frozen at a revision, with the known members and users. It uses
// the caller's client, so done is called unless that client is closed.
func (p *proof) verify(c *client, final int64, done func(error)) {
	start := p.now()
	endpoint := c.endpoint()
	c.checkFrozen(endpoint, done, func(frozen bool, head int64) {
		if !frozen || head != final {
			done(errUnfrozen)
			return
		}
		callOrFail(c, endpoint, &pb.MemberListRequest{}, done, func(list *pb.MemberListResponse) {
			voters, same := votersOf(list, p.state().Source.Members)
			if !same {
				done(errMembersChanged)
				return
			}
			c.checkUsers(endpoint, done, func(changed, _ bool) {
				if changed {
					done(errUsersChanged)
					return
				}
				p.voters = voters
				p.verifiedAt = start
				done(nil)
			})
		})
	})
}

// votersOf also reports whether the list has exactly the known members.
func votersOf(list *pb.MemberListResponse, known []logentry.SourceMember) ([]uint64, bool) {
	var voters []uint64
	for _, m := range list.GetMembers() {
		if !slices.ContainsFunc(known, func(k logentry.SourceMember) bool {
			return k.ID == m.GetID() && k.Endpoint != ""
		}) {
			return nil, false
		}
		if !m.GetIsLearner() {
			voters = append(voters, m.GetID())
		}
	}
	return voters, len(list.GetMembers()) == len(known)
}

// fetchAlarms fetches a status that reflects every committed alarm, without Alarm GET's Raft entry.
func (c *client) fetchAlarms(endpoint string, done func(error), next func(*pb.StatusResponse)) {
	callOrFail(c, endpoint, HeadRequest(), done, func(*pb.RangeResponse) {
		callOrFail(c, endpoint, &pb.StatusRequest{}, done, next)
	})
}

// checkFrozen reports whether the source refuses writes, and if so its revision. A listed alarm is
// no proof in etcd 3.4 and 3.5, so it tries a harmless write: no lease has the ID 0.
func (c *client) checkFrozen(endpoint string, done func(error), next func(frozen bool, head int64)) {
	c.fetchAlarms(endpoint, done, func(r *pb.StatusResponse) {
		if listed, _ := alarmsOf(r); !listed {
			next(false, 0)
			return
		}
		call(c, endpoint, &pb.LeaseRevokeRequest{}, func(_ *pb.LeaseRevokeResponse, err error) {
			switch {
			case isEtcdError(err, rpctypes.ErrGRPCCorrupt):
				c.fetchHead(endpoint, done, func(head int64) { next(true, head) })
			case err == nil, isEtcdError(err, rpctypes.ErrGRPCLeaseNotFound):
				next(false, 0)
			default:
				c.failOver(endpoint)
				done(err)
			}
		})
	})
}
