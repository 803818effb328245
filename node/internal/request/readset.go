package request

import (
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

var markUnfound = mark.Staged("the format version was raised while a request without findings " +
	"waited")

// dependent is a request whose effect depends on large values. This member reads the values, and
// proposes the request together with its read set (see statemachine.Finder). If a value changes
// before the entry is applied, the request conflicts and is retried with a new read set. The caller
// does not see the retries.
type dependent struct {
	proposals *Proposals
	rank      core.Rank
	request   *pb.InternalRaftRequest // the original; each attempt proposes a copy
	start     port.Instant
	done      func(core.Applied, error)
	putOff    int // the number of attempts that ended in a conflict
}

// try builds the read set: in the event loop if that is cheap, and otherwise in a lane.
func (d *dependent) try() {
	p := d.proposals
	if _, slow := p.env.Machine().NeedsFindings(d.request); slow || p.env.Machine().Unpublished() {
		p.coldReads.find(d.rank, d.request, d.putOff, d.found)
		return
	}
	finder := p.env.Machine().Published().NewFinder(d.request, d.putOff)
	for finder.Step(math.MaxInt) {
	}
	d.found(finder.Request())
}

// found proposes the copy of the request that carries the read set.
func (d *dependent) found(request *pb.InternalRaftRequest, err error) {
	if err != nil {
		d.proposals.env.Later(func() { d.done(core.Applied{}, err) })
		return
	}
	d.proposals.enqueue(d.rank, request, d.applied)
}

// applied responds to the caller, or retries after a conflict until the request times out.
func (d *dependent) applied(a core.Applied, err error) {
	p := d.proposals
	switch {
	case err != statemachine.ErrPutOff:
		d.done(a, err)
	case p.env.Now().Sub(d.start) >= p.env.Config().RequestTimeout:
		d.done(core.Applied{}, core.ErrNotProposed)
	default:
		d.putOff++
		d.try()
	}
}

// sendBackUnfound takes requests out of a batch if they lack a read set, because the format version
// was upgraded while they were queued. They fail with a conflict, and so are retried with one.
func (p *Proposals) sendBackUnfound(f *batchFlight) {
	lacks := func(r proposed) bool { return p.env.Machine().LacksFindings(r.Payload.request) }
	if p.env.Machine().Format() >= format.Findings && slices.ContainsFunc(f.Requests(), lacks) {
		markUnfound.Hit()
		p.window.FailSome(f, lacks, statemachine.ErrPutOff)
	}
}
