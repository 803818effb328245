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

// dependent is a request whose effect depends on long values. This member reads them, and proposes
// the request with its findings (statemachine/findings.go). Where one has changed before the entry is
// applied, the request is put off, and all begins again. Its caller sees nothing of that.
type dependent struct {
	proposals *Proposals
	rank      core.Rank
	request   *pb.InternalRaftRequest // as it came: each try proposes a copy
	start     port.Instant
	done      func(core.Applied, error)
	putOff    int // times
}

// try makes the findings: at once if that is quick, else in a lane.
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

func (d *dependent) found(request *pb.InternalRaftRequest, err error) {
	if err != nil {
		d.proposals.env.Later(func() { d.done(core.Applied{}, err) })
		return
	}
	d.proposals.enqueue(d.rank, request, d.applied)
}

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

var markUnfound = mark.Staged("the format version was raised while a request without findings waited")

// sendBackUnfound has those requests of a flight try again that were made for a format version
// without findings, if the cluster has a newer one by now.
func (p *Proposals) sendBackUnfound(f *batchFlight) {
	lacks := func(r proposed) bool { return p.env.Machine().LacksFindings(r.Payload.request) }
	if p.env.Machine().Format() >= format.Findings && slices.ContainsFunc(f.Requests(), lacks) {
		markUnfound.Hit()
		p.window.FailSome(f, lacks, statemachine.ErrPutOff)
	}
}
