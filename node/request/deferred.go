package request

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// errAuthUnsupported rejects a change of users or roles while some members cannot store them.
var errAuthUnsupported = status.Error(codes.FailedPrecondition, "detcd: users and roles need all "+
	"members to run this version or a newer one; upgrade the others first")

var markAuthDeferred = mark.Rare(
	"a change of users or roles waits for the cluster's format version")

// deferredRequest is a change of users or roles that the cluster's format version does not support
// yet. It waits instead of failing, because the last member may just have been upgraded. It waits
// outside the window, because a batch that cannot be sent blocks the batches behind it.
type deferredRequest struct {
	priority core.Priority
	request  *pb.InternalRaftRequest
	bytes    int
	start    port.Instant
	done     func(core.Applied, error)
}

// mustDefer reports whether a request must wait for a newer format version.
func (p *Proposals) mustDefer(request *pb.InternalRaftRequest) bool {
	unsupported := p.env.Machine().Format() < format.Users && logentry.IsAuth(request)
	markAuthDeferred.HitIf(unsupported)
	return unsupported
}

// releaseDeferred moves the deferred requests to the window once the format version supports them.
func (p *Proposals) releaseDeferred() {
	if len(p.deferred) == 0 || p.env.Machine().Format() < format.Users {
		return
	}
	for _, d := range p.deferred {
		p.window.Add(d.start, d.priority, newPendingRequest(d.priority, d.request), d.bytes, d.done)
	}
	p.deferred = nil
}

// expireDeferred fails the deferred requests that have reached the request timeout.
func (p *Proposals) expireDeferred() {
	n := 0
	for n < len(p.deferred) &&
		p.env.Now().Sub(p.deferred[n].start) >= p.env.Config().RequestTimeout {
		n++
	}
	p.failDeferred(n, errAuthUnsupported)
}

// failDeferred fails the n oldest deferred requests.
func (p *Proposals) failDeferred(n int, err error) {
	for _, d := range p.deferred[:n] {
		p.env.AfterTurn(func() { d.done(core.Applied{}, err) })
	}
	p.deferred = p.deferred[n:]
}
