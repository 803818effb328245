package shadow

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/follow"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/state"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// answersMost bounds the responses that a lagging member keeps. At the bound, a new response
// replaces the latest one, and also covers its reads.
const answersMost = 256

// SourceReads serves the linearizable reads of a shadow, in three steps:
//
//  1. It requests the source's revision, after the read has begun.
//  2. It confirms by a linearizable read in its own cluster that the cluster still follows. After a
//     promotion the source's revision is meaningless, but a frozen etcd still reports one.
//  3. It waits until this member has applied that revision.
//
// Reads that wait at the same time share a request. Requests are also sent periodically without any
// read, to measure the replication lag.
type SourceReads struct {
	core.NopTask
	env       *core.Env
	ports     *Ports
	views     *state.Views
	joining   startup
	linearize func(rank core.Rank, done func(*statemachine.View, error))

	waiting []sourceRead // oldest first

	// asked is the sequence number of the last request.
	asked uint64
	// asking is set while that request is in step 1 or 2.
	asking bool
	// askAt is when the next request is due. A waiting read triggers it earlier, unless the last
	// request failed.
	askAt port.Instant
	// at is the index of the current endpoint in FollowPorts.Endpoints.
	at int
	// problem is FollowStatus.Problem.
	problem string

	// answers holds the confirmed responses whose revisions are not applied yet, oldest first.
	answers []sourceAnswer
	// head is the highest revision that the source has reported.
	head int64
	// met is the last request whose revision is applied. It was sent at metAt.
	met   uint64
	metAt port.Instant
	begun bool // metAt is set
}

// sourceRead is a read that waits for a revision of the source.
type sourceRead struct {
	question uint64 // the first request that is sent after the read began
	since    port.Instant
	done     func(*statemachine.View, error)
}

// sourceAnswer is the source's response to a request.
type sourceAnswer struct {
	question uint64
	at       port.Instant // when the request was sent
	revision int64
}

// NewSourceReads returns the linearizable read path of a shadow. linearize reads in its own
// cluster.
func NewSourceReads(
	c *core.Env, ports *Ports, v *state.Views, j startup,
	linearize func(core.Rank, func(*statemachine.View, error)),
) *SourceReads {
	return &SourceReads{env: c, ports: ports, views: v, joining: j, linearize: linearize}
}

// Add queues a read that has found this cluster to be a shadow. done gets an error, or a pinned
// view that it must release.
func (r *SourceReads) Add(done func(*statemachine.View, error)) {
	if len(r.waiting) >= r.env.Config().MaxPendingRequests {
		r.env.Later(func() { done(nil, rpctypes.ErrGRPCRequestTooManyRequests) })
		return
	}
	r.waiting = append(r.waiting, sourceRead{question: r.asked + 1, since: r.env.Now(), done: done})
}

// Tick fails the reads that have timed out.
func (r *SourceReads) Tick(now port.Instant) {
	late := 0
	timeout := r.env.Config().RequestTimeout
	for late < len(r.waiting) && now.Sub(r.waiting[late].since) >= timeout {
		late++
	}
	r.refuse(late, rpctypes.ErrGRPCTimeout)
}

// Stop fails all waiting reads.
func (r *SourceReads) Stop() { r.refuse(len(r.waiting), core.ErrStopped) }

var markReadPromoted = mark.Rare("a read waits for the source while its shadow is promoted")

// AfterApply serves the reads that are ready, and sends the next request. After a promotion it
// restarts the waiting reads as ordinary ones. If the shadow has stopped following, it fails them.
func (r *SourceReads) AfterApply(uint64) {
	if r.ports.Follow == nil && len(r.waiting) == 0 {
		return
	}
	if !r.begun {
		r.begun = true
		r.metAt = r.env.Now()
		r.askAt = r.env.Now()
	}
	f := r.env.Machine().Published().Following()
	switch {
	case !f.Phase.Follows():
		markReadPromoted.HitIf(len(r.waiting) > 0)
		for _, one := range r.waiting {
			r.linearize(core.InternalRank, one.done)
		}
		r.waiting = nil
		r.answers = nil
	case f.Stopped != "":
		r.refuse(len(r.waiting), status.Error(codes.FailedPrecondition, "detcd: this shadow has "+
			"stopped following; its data is stale, and it serves only serializable reads: "+
			f.Stopped))
	case r.ports.Follow != nil && !r.env.Stopping():
		r.serve()
		r.ask()
	}
}

// Status returns this member's status. It is zero if the cluster has never been a shadow.
func (r *SourceReads) Status() FollowStatus {
	if r.env.Machine().Phase() == statemachine.NoShadow {
		return FollowStatus{}
	}
	f := r.env.Machine().Following()
	s := FollowStatus{Phase: f.Phase, Stopped: f.Stopped != "", TermOffset: f.TermOffset}
	if f.Phase.Follows() && r.begun {
		s.SourceRevision = r.head
		s.Problem = r.problem
		s.Behind = r.env.Clock().Now().Sub(r.metAt)
	}
	return s
}

// refuse fails the n oldest reads.
func (r *SourceReads) refuse(n int, err error) {
	for _, one := range r.waiting[:n] {
		r.env.Later(func() { one.done(nil, err) })
	}
	r.waiting = r.waiting[n:]
}

// serve completes the reads whose revision is applied.
func (r *SourceReads) serve() {
	for len(r.answers) > 0 && r.answers[0].revision <= r.env.Machine().Revision() {
		r.met = r.answers[0].question
		r.metAt = r.answers[0].at
		r.answers = r.answers[1:]
	}
	for len(r.waiting) > 0 && r.waiting[0].question <= r.met {
		done := r.waiting[0].done
		v := r.views.AcquireView()
		r.waiting = r.waiting[1:]
		r.env.Later(func() { done(v, nil) })
	}
}

// ask requests the source's revision, if a request is due.
func (r *SourceReads) ask() {
	wanted := len(r.waiting) > 0 && r.waiting[len(r.waiting)-1].question > r.asked
	if r.asking || r.env.Now() < r.askAt && (!wanted || r.problem != "") {
		return
	}
	if !wanted && r.joining.Pending() {
		// The state may predate a promotion, and the endpoints may belong to another cluster now.
		return
	}
	r.asked++
	r.asking = true
	ports := r.ports.Follow
	had := r.env.Machine().Revision()
	answer := sourceAnswer{question: r.asked, at: r.env.Now()}
	endpoint := ports.Endpoints[r.at]
	ports.Source.Ask(endpoint, follow.HeadRequest(), func(m proto.Message, err error) {
		response, _ := m.(*pb.RangeResponse)
		if err == nil {
			following := r.env.Machine().Published().Following()
			err = follow.CheckHead(response.GetHeader(), following, had)
		}
		if err != nil {
			r.at = (r.at + 1) % len(ports.Endpoints)
			r.asking = false
			r.problem = endpoint + ": " + err.Error()
			r.askAt = r.env.Now().Add(r.env.Config().Limits.FollowInterval / 10)
			return
		}
		answer.revision = response.GetHeader().GetRevision()
		r.head = max(r.head, answer.revision)
		r.problem = ""
		r.confirm(answer)
	})
}

// confirm accepts a response after a linearizable read in this cluster, so that this member has
// applied any promotion that preceded the response.
func (r *SourceReads) confirm(answer sourceAnswer) {
	r.linearize(core.InternalRank, func(v *statemachine.View, err error) {
		r.asking = false
		r.askAt = r.env.Now()
		if err != nil {
			return
		}
		v.Release()
		r.askAt = r.env.Now().Add(r.env.Config().Limits.FollowInterval)
		r.env.RequestTurn()
		if len(r.answers) == answersMost {
			r.answers = slices.Delete(r.answers, answersMost-1, answersMost)
		}
		r.answers = append(r.answers, answer)
	})
}
