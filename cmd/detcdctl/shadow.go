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

// shadow is a cluster that follows another one, as the members at the endpoints tell of it. Each is
// asked for itself, as one that is cut off goes on telling of a phase that is over.
type shadow struct {
	asked   *askedMembers
	cluster uint64 // of the first member that has answered
	// status is the newest that was told, with the obstacles of all members. Its step never falls.
	status *inspectpb.ShadowStatus

	// The rest is what the last look has found.
	answers    []*inspectpb.ShadowStatus
	answering  []*askedMember
	unanswered []string
}

// errTwoClusters keeps a command from going to another cluster than the one that was looked at.
var errTwoClusters = errors.New("--endpoints lead to more than one cluster: " +
	"name the shadow's members only, and none of its source")

// look asks all members. It fails if none answers.
func (s *shadow) look() error {
	m := s.asked
	all := askAll(m, func(ctx context.Context, one *askedMember) *inspectpb.ShadowStatus {
		if one.failed != nil {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, m.patience)
		defer cancel()
		told, err := shadowAt(one).Status(ctx, &inspectpb.ShadowStatusRequest{})
		if err != nil {
			one.failed = m.explain(err, m.patience)
		}
		return told
	})
	s.answers, s.answering, s.unanswered = nil, nil, nil
	for i, one := range m.members {
		if one.failed != nil {
			s.unanswered = append(s.unanswered, strings.TrimSpace(
				fmt.Sprintf("%s does not answer: %v. %s", one.endpoint, one.failed, one.failed.advice)))
			continue
		}
		id := one.status.GetHeader().GetClusterId()
		if s.cluster = cmp.Or(s.cluster, id); id != s.cluster {
			return errTwoClusters
		}
		s.answers, s.answering = append(s.answers, all[i]), append(s.answering, one)
	}
	if len(s.answers) == 0 {
		return errors.New(strings.Join(s.unanswered, "\n"))
	}
	s.note(joined(s.answers))
	return nil
}

func shadowAt(one *askedMember) inspectpb.ShadowClient {
	return inspectpb.NewShadowClient(one.client.ActiveConnection())
}

// joined is the newest of the answers. It gets the obstacles of all that are as new.
func joined(answers []*inspectpb.ShadowStatus) *inspectpb.ShadowStatus {
	begun := func(s *inspectpb.ShadowStatus) int { return min(len(s.GetSourceEndpoints()), 1) }
	newest := slices.MaxFunc(answers, func(a, b *inspectpb.ShadowStatus) int {
		return cmp.Or(cmp.Compare(a.GetStep(), b.GetStep()), cmp.Compare(begun(a), begun(b)),
			cmp.Compare(len(a.GetStopped()), len(b.GetStopped())),
			cmp.Compare(a.GetRevision(), b.GetRevision()), cmp.Compare(b.GetBehindMs(), a.GetBehindMs()))
	})
	for _, one := range answers {
		for _, why := range one.GetObstacles() {
			if one.GetStep() == newest.GetStep() && !slices.Contains(newest.Obstacles, why) {
				newest.Obstacles = append(newest.Obstacles, why)
			}
		}
	}
	return newest
}

func (s *shadow) note(told *inspectpb.ShadowStatus) {
	if told.GetStep() >= s.status.GetStep() {
		s.status = told
	}
}

// errRefused is a command's refusal by the cluster: to ask another member would not help.
type errRefused struct{ error }

// command gives a command to the members that have answered last, until one says what came of it.
// Each command may take effect twice. After any error but an errRefused it may have had one.
func (s *shadow) command(c *inspectpb.ShadowCommand) error {
	m := s.asked
	failed, patience := errors.New("no member answers"), m.app.global.commandTimeout
	for _, one := range s.answering {
		ctx, cancel := context.WithTimeout(one.signed(m.ctx), patience)
		told, err := shadowAt(one).Command(ctx, c)
		cancel()
		switch code := status.Code(err); {
		case err == nil:
			s.note(told)
			return nil
		case errors.Is(err, rpctypes.ErrGRPCNotSupportedForLearner):
			if len(m.members) == 1 {
				return errRefused{errors.New("this member is a learner: name others in --endpoints")}
			}
		case code == codes.FailedPrecondition, code == codes.InvalidArgument,
			code == codes.PermissionDenied:
			return errRefused{errors.New(status.Convert(err).Message())}
		}
		failed = fmt.Errorf("%s: %w", one.endpoint, m.explain(err, patience))
	}
	return failed
}
