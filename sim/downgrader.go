package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// downgraderID is its number as a client.
const downgraderID = observerIDs + 500

// downgrader is an operator who enables downgrades, and ends them. Nobody else does, so it knows what it must be told, as long as it has an answer to all that it has asked for.
type downgrader struct {
	*connection
	enabled bool
	// doubts: there was no answer to something, which may still come into effect.
	doubts bool
}

// addDowngrader adds one to some of the runs.
func (r *Run) addDowngrader() {
	if prng.New(r.setup.Seed, "downgrades").Permille(250) {
		r.newDowngrader().act()
	}
}

func (r *Run) newDowngrader() *downgrader {
	return &downgrader{connection: r.newOperator("downgrader", downgraderID)}
}

func (d *downgrader) act() {
	d.run.world.After(d.chance.Duration(200*time.Millisecond, 4*time.Second), world.Client, func() {
		if d.run.settling() && !d.enabled && !d.doubts {
			if !d.run.healed {
				d.act()
			}
			return
		}
		d.move()
		d.ask(d.request(), d.act)
	})
}

// settling says whether the members are to come to the same state, and to the newest format version: no downgrade may hold that up.
func (r *Run) settling() bool { return r.healed || r.quiet }

// request draws what is asked for.
func (d *downgrader) request() *pb.DowngradeRequest {
	if d.run.settling() {
		return &pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL}
	}
	versions := []string{"3.6", "3.6.0", "3.7", "older"}
	return &pb.DowngradeRequest{Action: pb.DowngradeRequest_DowngradeAction(d.chance.Intn(3)), Version: versions[d.chance.Weighted([]int{5, 5, 1, 1})]}
}

func (d *downgrader) ask(r *pb.DowngradeRequest, then func()) {
	d.connection.visit(3*time.Second, r, func(p reply) {
		d.hear(r, p)
		then()
	})
}

// hear judges an answer.
func (d *downgrader) hear(r *pb.DowngradeRequest, p reply) {
	err, failed := p.value.(error)
	if p.refused || failed && errors.Is(err, rpctypes.ErrGRPCNotSupportedForLearner) { // one that does not know yet that it was promoted
		return
	}
	if failed && ofIdentity(err) {
		return
	}
	if !p.got || failed && status.Code(err) != codes.InvalidArgument && status.Code(err) != codes.FailedPrecondition {
		d.doubts = d.doubts || r.GetAction() != pb.DowngradeRequest_VALIDATE
		return
	}
	want := d.wants(r)
	if !d.doubts && fmt.Sprint(err) != fmt.Sprint(want) {
		d.run.fail(&Failure{Promise: "there is one downgrade at a time, and who asks is told of it",
			Story: fmt.Sprintf("%s answers %v to %v; it should be %v, as the last downgrade that was asked for is enabled: %t", d.at.name, outcomeText(p), r, want, d.enabled)})
	}
	if failed {
		return
	}
	switch r.GetAction() {
	case pb.DowngradeRequest_ENABLE:
		d.enabled = true
	case pb.DowngradeRequest_CANCEL:
		d.enabled = false
		d.doubts = d.doubts && (!d.run.settling() || d.run.proposing())
	}
}

// proposing says whether a member still has a request on its way to the log.
func (r *Run) proposing() bool {
	return slices.ContainsFunc(r.present(), func(s *seat) bool { return s.now == nil || s.now.member.Status().PendingProposals > 0 })
}

// wants is the error that belongs to a request; nil: none.
func (d *downgrader) wants(r *pb.DowngradeRequest) error {
	switch {
	case r.GetAction() == pb.DowngradeRequest_CANCEL:
		return nil
	case r.GetVersion() == "older":
		return rpctypes.ErrGRPCWrongDowngradeVersionFormat
	case r.GetVersion() == "3.7":
		return rpctypes.ErrGRPCInvalidDowngradeTargetVersion
	case d.enabled:
		return rpctypes.ErrGRPCDowngradeInProcess
	}
	return nil
}
