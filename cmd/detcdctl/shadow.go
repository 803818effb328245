package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/inspectpb"
)

// shadow is the state of a shadow cluster, as its endpoints report it. Each is queried separately,
// as a partitioned member keeps reporting a stale phase.
type shadow struct {
	prober    *prober
	clusterID uint64 // from the first member that responded
	// status is the newest status, with the obstacles of all members. Its step never decreases.
	status *inspectpb.ShadowStatus

	// The results of the last refresh.
	statuses     []*inspectpb.ShadowStatus
	responders   []*probedMember
	memberErrors []string
}

// errMultipleClusters prevents sending a command to a cluster other than the inspected one.
var errMultipleClusters = errors.New("--endpoints belong to more than one cluster: " +
	"list only the shadow's members, not the source's")

// refresh queries all members. It fails if none responds.
func (s *shadow) refresh() error {
	pr := s.prober
	all := queryAll(pr, func(ctx context.Context, member *probedMember) *inspectpb.ShadowStatus {
		if member.err != nil {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, pr.timeout)
		defer cancel()
		resp, err := shadowClient(member).Status(ctx, &inspectpb.ShadowStatusRequest{})
		if err != nil {
			member.err = pr.explain(err, pr.timeout)
		}
		return resp
	})
	s.statuses = nil
	s.responders = nil
	s.memberErrors = nil
	for i, member := range pr.members {
		if member.err != nil {
			// deploy/systemd/cutover.sh matches "does not answer".
			s.memberErrors = append(s.memberErrors, strings.TrimSpace(
				fmt.Sprintf("%s does not answer: %v. %s", member.endpoint, member.err, member.err.advice)))
			continue
		}
		id := member.status.GetHeader().GetClusterId()
		s.clusterID = cmp.Or(s.clusterID, id)
		if id != s.clusterID {
			return errMultipleClusters
		}
		s.statuses, s.responders = append(s.statuses, all[i]), append(s.responders, member)
	}
	if len(s.statuses) == 0 {
		return errors.New(strings.Join(s.memberErrors, "\n"))
	}
	s.updateStatus(mergeStatuses(s.statuses))
	return nil
}

func shadowClient(member *probedMember) inspectpb.ShadowClient {
	return inspectpb.NewShadowClient(member.client.ActiveConnection())
}

// mergeStatuses returns the newest status, after adding the obstacles of the others at its step.
func mergeStatuses(statuses []*inspectpb.ShadowStatus) *inspectpb.ShadowStatus {
	hasSource := func(s *inspectpb.ShadowStatus) int { return min(len(s.GetSourceEndpoints()), 1) }
	newest := slices.MaxFunc(statuses, func(a, b *inspectpb.ShadowStatus) int {
		return cmp.Or(cmp.Compare(a.GetStep(), b.GetStep()), cmp.Compare(hasSource(a), hasSource(b)),
			cmp.Compare(len(a.GetStopped()), len(b.GetStopped())),
			cmp.Compare(a.GetRevision(), b.GetRevision()), cmp.Compare(b.GetBehindMs(), a.GetBehindMs()))
	})
	for _, other := range statuses {
		for _, reason := range other.GetObstacles() {
			if other.GetStep() == newest.GetStep() && !slices.Contains(newest.Obstacles, reason) {
				newest.Obstacles = append(newest.Obstacles, reason)
			}
		}
	}
	return newest
}

func (s *shadow) updateStatus(st *inspectpb.ShadowStatus) {
	if st.GetStep() >= s.status.GetStep() {
		s.status = st
	}
}

// rejectedError means that the cluster rejected a command. Retrying on another member would not
// help.
type rejectedError struct{ error }

// sendCommand tries the members that responded to the last refresh, until one reports a result.
// Commands are idempotent. After any error except a rejectedError, the command may have taken
// effect.
func (s *shadow) sendCommand(c *inspectpb.ShadowCommand) error {
	pr := s.prober
	lastErr, timeout := errors.New("no member responded"), pr.app.global.commandTimeout
	for _, member := range s.responders {
		ctx, cancel := context.WithTimeout(member.withToken(pr.ctx), timeout)
		resp, err := shadowClient(member).Command(ctx, c)
		cancel()
		switch code := status.Code(err); {
		case err == nil:
			s.updateStatus(resp)
			return nil
		case errors.Is(err, rpctypes.ErrGRPCNotSupportedForLearner):
			if len(pr.members) == 1 {
				return rejectedError{errors.New("this member is a learner: add a voter to --endpoints")}
			}
		case code == codes.FailedPrecondition, code == codes.InvalidArgument,
			code == codes.PermissionDenied:
			return rejectedError{errors.New(status.Convert(err).Message())}
		}
		lastErr = fmt.Errorf("%s: %w", member.endpoint, pr.explain(err, timeout))
	}
	return lastErr
}
