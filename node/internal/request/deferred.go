package request

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// errOlderBuilds rejects a change of users or roles while some members cannot store them.
var errOlderBuilds = status.Error(codes.FailedPrecondition, "detcd: users and roles need all "+
	"members to run this version or a newer one; upgrade the others first")

var markAuthEarly = mark.Rare("a change of users or roles waits for the cluster's format version")

// early holds changes of users and roles that the cluster's format version does not support yet.
// They wait instead of failing, because the last member may just have been upgraded. They wait
// outside the window, because a batch that cannot be sent blocks the batches behind it.
type early struct {
	list []earlyOne // oldest first
}

// earlyOne is a request that waits for the format version.
type earlyOne struct {
	rank    core.Rank
	request *pb.InternalRaftRequest
	bytes   int
	start   port.Instant
	done    func(core.Applied, error)
}

func (e *early) add(
	now port.Instant, rank core.Rank, r *pb.InternalRaftRequest, bytes int,
	done func(core.Applied, error),
) {
	e.list = append(e.list, earlyOne{rank, r, bytes, now, done})
}

// tooEarly reports whether a request must wait for a newer format version.
func (p *Proposals) tooEarly(request *pb.InternalRaftRequest) bool {
	early := p.env.Machine().Format() < format.Users && statemachine.IsAuth(request)
	markAuthEarly.HitIf(early)
	return early
}

// release moves the deferred requests to the window once the format version supports them.
func (p *Proposals) release() {
	if len(p.early.list) == 0 || p.env.Machine().Format() < format.Users {
		return
	}
	for _, one := range p.early.list {
		p.window.Add(one.start, one.rank, newProposal(one.rank, one.request), one.bytes, one.done)
	}
	p.early.list = nil
}

// giveUpEarly fails the deferred requests that have reached the request timeout.
func (p *Proposals) giveUpEarly() {
	late := 0
	for late < len(p.early.list) &&
		p.env.Now().Sub(p.early.list[late].start) >= p.env.Config().RequestTimeout {
		late++
	}
	p.answerEarly(late, errOlderBuilds)
}

// answerEarly fails the n oldest deferred requests.
func (p *Proposals) answerEarly(n int, err error) {
	for _, one := range p.early.list[:n] {
		p.env.Later(func() { one.done(core.Applied{}, err) })
	}
	p.early.list = p.early.list[n:]
}
