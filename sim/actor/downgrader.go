package actor

import (
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world/prng"
)

const downgraderID = client.ObserverIDs + 500

// downgrader enables and cancels downgrades. No other client does, so it can predict each response
// while all its requests were answered.
type downgrader struct {
	*client.Connection
	enabled bool
	// uncertain is set if an unanswered request may still take effect.
	uncertain bool
}

// addDowngrader adds one to some runs.
func addDowngrader(a *Actors) {
	if prng.New(a.Setup.Seed, "downgrades").Permille(250) {
		newDowngrader(a).scheduleNext()
	}
}

func newDowngrader(a *Actors) *downgrader {
	return &downgrader{Connection: newRootConnection(a, "downgrader", downgraderID)}
}

func (d *downgrader) scheduleNext() {
	d.Run.Pause(d.Rand.Duration(200*time.Millisecond, 4*time.Second), func() {
		if d.Run.Settling() && !d.enabled && !d.uncertain {
			if !d.Run.Healed {
				d.scheduleNext()
			}
			return
		}
		d.SwitchEndpoint()
		d.send(d.nextRequest(), d.scheduleNext)
	})
}

func (d *downgrader) nextRequest() *pb.DowngradeRequest {
	if d.Run.Settling() {
		return &pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL}
	}
	versions := []string{"3.6", "3.6.0", "3.7", "older"}
	return &pb.DowngradeRequest{Action: pb.DowngradeRequest_DowngradeAction(d.Rand.Intn(3)), Version: versions[d.Rand.Weighted([]int{5, 5, 1, 1})]}
}

func (d *downgrader) send(r *pb.DowngradeRequest, done func()) {
	d.Connection.Invoke(3*time.Second, r, func(reply client.Reply) {
		d.checkReply(r, reply)
		done()
	})
}

// checkReply checks a reply, and updates the expected state.
func (d *downgrader) checkReply(r *pb.DowngradeRequest, reply client.Reply) {
	err, failed := reply.Value.(error)
	// A voter that has not yet applied its own promotion refuses the request as a learner.
	if reply.Refused || failed && errors.Is(err, rpctypes.ErrGRPCNotSupportedForLearner) {
		return
	}
	if failed && client.OfIdentity(err) {
		return
	}
	if !reply.Got || failed && status.Code(err) != codes.InvalidArgument && status.Code(err) != codes.FailedPrecondition {
		d.uncertain = d.uncertain || r.GetAction() != pb.DowngradeRequest_VALIDATE
		return
	}
	want := d.expectedError(r)
	if !d.uncertain && fmt.Sprint(err) != fmt.Sprint(want) {
		d.Run.Failf("there is one downgrade at a time, and who asks is told of it", "%s responds %v to %v; want %v (downgrade enabled: %t)", d.At.Name, client.OutcomeText(reply), r, want, d.enabled)
	}
	if failed {
		return
	}
	switch r.GetAction() {
	case pb.DowngradeRequest_ENABLE:
		d.enabled = true
	case pb.DowngradeRequest_CANCEL:
		d.enabled = false
		d.uncertain = d.uncertain && (!d.Run.Settling() || hasPendingProposals(d.Run.Cluster))
	}
}

// hasPendingProposals reports whether any member may have a proposal in flight.
func hasPendingProposals(c *cluster.Cluster) bool {
	return slices.ContainsFunc(c.Present(), func(s *cluster.Replica) bool {
		return s.Process == nil || s.Process.Member.Status().PendingProposals > 0
	})
}

// expectedError returns the error that a request must get, or nil.
func (d *downgrader) expectedError(r *pb.DowngradeRequest) error {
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
