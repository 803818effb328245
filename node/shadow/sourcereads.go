package shadow

import (
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/state"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// maxResponses bounds the responses that a lagging member keeps. At the bound, a new response
// replaces the latest one, and also covers its reads.
var maxResponses = mark.NewThreshold("shadow.maxResponses", 2, 256)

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
	startup   startup
	linearize func(rank core.Priority, done func(*statemachine.View, error))

	waiting []sourceRead // oldest first

	// seq is the sequence number of the last request.
	seq uint64
	// inflight is set while that request is in step 1 or 2.
	inflight bool
	// nextAt is when the next request is due. A waiting read triggers it earlier, unless the last
	// request failed.
	nextAt port.Instant
	// endpoint is the index of the current endpoint in Config.Endpoints.
	endpoint int
	// endpoints is Status.Endpoints.
	endpoints string
	// problem is Status.Problem.
	problem string

	// responses holds the confirmed responses whose revisions are not applied yet, oldest first.
	responses []sourceResponse
	// head is the highest revision that the source has reported.
	head int64
	// appliedSeq is the last request whose revision is applied. It was sent at upToDateAt.
	appliedSeq uint64
	upToDateAt port.Instant
	started    bool // upToDateAt is set
}

// sourceRead is a read that waits for a revision of the source.
type sourceRead struct {
	seq   uint64 // the first request that is sent after the read began
	since port.Instant
	done  func(*statemachine.View, error)
}

// sourceResponse is the source's response to a request.
type sourceResponse struct {
	seq      uint64
	sentAt   port.Instant // when the request was sent
	revision int64
}

// NewSourceReads returns the linearizable read path of a shadow. linearize reads in its own
// cluster.
func NewSourceReads(
	env *core.Env, ports *Ports, views *state.Views, startup startup,
	linearize func(core.Priority, func(*statemachine.View, error)),
) *SourceReads {
	var endpoints string
	if ports.Follow != nil {
		endpoints = strings.Join(ports.Follow.Endpoints, ",")
	}
	return &SourceReads{
		endpoints: endpoints,
		env:       env,
		ports:     ports,
		views:     views,
		startup:   startup,
		linearize: linearize,
	}
}

// Add queues a read that has found this cluster to be a shadow. done gets an error, or a pinned
// view that it must release.
func (r *SourceReads) Add(done func(*statemachine.View, error)) {
	if len(r.waiting) >= r.env.Config().MaxPendingRequests {
		r.env.AfterTurn(func() { done(nil, rpctypes.ErrGRPCRequestTooManyRequests) })
		return
	}
	r.waiting = append(r.waiting, sourceRead{seq: r.seq + 1, since: r.env.Now(), done: done})
}

// Tick fails the reads that have timed out.
func (r *SourceReads) Tick(now port.Instant) {
	expired := 0
	timeout := r.env.Config().RequestTimeout
	for expired < len(r.waiting) && now.Sub(r.waiting[expired].since) >= timeout {
		expired++
	}
	r.fail(expired, rpctypes.ErrGRPCTimeout)
}

// Stop fails all waiting reads.
func (r *SourceReads) Stop() { r.fail(len(r.waiting), core.ErrStopped) }

var markReadPromoted = mark.Rare("a read waits for the source while its shadow is promoted")

// AfterApply serves the reads that are ready, and sends the next request. After a promotion it
// restarts the waiting reads as ordinary ones. If the shadow has stopped following, it fails them.
func (r *SourceReads) AfterApply(uint64) {
	if r.ports.Follow == nil && len(r.waiting) == 0 {
		return
	}
	if !r.started {
		r.started = true
		r.upToDateAt = r.env.Now()
		r.nextAt = r.env.Now()
	}
	f := r.env.Machine().Published().Following()
	switch {
	case !f.Phase.Follows():
		markReadPromoted.HitIf(len(r.waiting) > 0)
		for _, read := range r.waiting {
			r.linearize(core.InternalPriority, read.done)
		}
		r.waiting = nil
		r.responses = nil
	case f.Stopped != "":
		r.fail(len(r.waiting), status.Error(codes.FailedPrecondition, "detcd: this shadow has "+
			"stopped following; its data is stale, and it serves only serializable reads: "+
			f.Stopped))
	case r.ports.Follow != nil && !r.env.Stopping():
		r.serve()
		r.maybeRequest()
	}
}

// Status returns this member's status. It is zero if the cluster has never been a shadow.
func (r *SourceReads) Status() Status {
	if r.env.Machine().Phase() == logentry.NoShadow {
		return Status{Endpoints: r.endpoints}
	}
	f := r.env.Machine().Following()
	s := Status{Phase: f.Phase, Stopped: f.Stopped != "", TermOffset: f.TermOffset}
	s.Endpoints = r.endpoints
	if f.Phase.Follows() && r.started {
		s.SourceRevision = r.head
		s.Problem = r.problem
		s.Behind = r.env.Clock().Now().Sub(r.upToDateAt)
	}
	return s
}

// fail fails the n oldest reads.
func (r *SourceReads) fail(n int, err error) {
	for _, read := range r.waiting[:n] {
		r.env.AfterTurn(func() { read.done(nil, err) })
	}
	r.waiting = r.waiting[n:]
}

// serve completes the reads whose revision is applied.
func (r *SourceReads) serve() {
	for len(r.responses) > 0 && r.responses[0].revision <= r.env.Machine().Revision() {
		r.appliedSeq = r.responses[0].seq
		r.upToDateAt = r.responses[0].sentAt
		r.responses = r.responses[1:]
	}
	for len(r.waiting) > 0 && r.waiting[0].seq <= r.appliedSeq {
		done := r.waiting[0].done
		v := r.views.AcquireView()
		r.waiting = r.waiting[1:]
		r.env.AfterTurn(func() { done(v, nil) })
	}
}

// maybeRequest requests the source's revision, if a request is due.
func (r *SourceReads) maybeRequest() {
	wanted := len(r.waiting) > 0 && r.waiting[len(r.waiting)-1].seq > r.seq
	if r.inflight || r.env.Now() < r.nextAt && (!wanted || r.problem != "") {
		return
	}
	if !wanted && r.startup.Pending() {
		// The state may predate a promotion, and the endpoints may belong to another cluster now.
		return
	}
	r.seq++
	r.inflight = true
	ports := r.ports.Follow
	applied := r.env.Machine().Revision()
	resp := sourceResponse{seq: r.seq, sentAt: r.env.Now()}
	endpoint := ports.Endpoints[r.endpoint]
	ports.Source.Ask(endpoint, HeadRequest(), func(m proto.Message, err error) {
		head, _ := m.(*pb.RangeResponse)
		if err == nil {
			following := r.env.Machine().Published().Following()
			err = CheckHead(head.GetHeader(), following, applied)
		}
		if err != nil {
			r.endpoint = (r.endpoint + 1) % len(ports.Endpoints)
			r.inflight = false
			r.problem = endpoint + ": " + err.Error()
			r.nextAt = r.env.Now().Add(r.env.Config().Limits.FollowInterval / 10)
			return
		}
		resp.revision = head.GetHeader().GetRevision()
		r.head = max(r.head, resp.revision)
		r.problem = ""
		r.confirm(resp)
	})
}

// confirm accepts a response after a linearizable read in this cluster, so that this member has
// applied any promotion that preceded the response.
func (r *SourceReads) confirm(resp sourceResponse) {
	r.linearize(core.InternalPriority, func(v *statemachine.View, err error) {
		r.inflight = false
		r.nextAt = r.env.Now()
		if err != nil {
			return
		}
		v.Release()
		r.nextAt = r.env.Now().Add(r.env.Config().Limits.FollowInterval)
		r.env.RequestTurn()
		if len(r.responses) == maxResponses.Get() {
			r.responses = slices.Delete(r.responses, maxResponses.Get()-1, maxResponses.Get())
		}
		r.responses = append(r.responses, resp)
	})
}
