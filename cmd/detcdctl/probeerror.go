package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/netio/clusterhealth"
	"github.com/detcd/detcd/node/inspectpb"
)

// A probeError explains why a query to a member failed, with advice.
type probeError struct {
	code codes.Code
	// reason has only this program's own text, so it is safe in a report. detail may name addresses
	// and users.
	reason, detail, advice string
	// down means no response. loginUnavailable means that the member is up, but lacks quorum.
	down, loginUnavailable bool
	// denied is set if the server has rejected the user, or requires one.
	denied bool
}

const connectionRefused = "connection refused"

func (e *probeError) Error() string {
	if e.reason == "" || e.detail == "" {
		return e.reason + e.detail
	}
	return e.reason + ": " + e.detail
}

// explain classifies the error of a call that had the given timeout.
func (pr *prober) explain(err error, timeout time.Duration) *probeError {
	err = rpctypes.Error(err)
	e := &probeError{code: codeOf(err)}
	e.denied = errors.Is(err, rpctypes.ErrUserEmpty) || errors.Is(err, rpctypes.ErrAuthFailed) ||
		errors.Is(err, rpctypes.ErrPermissionDenied) || errors.Is(err, rpctypes.ErrInvalidAuthToken)
	reason, broken := connectionError(err)
	switch {
	case inspectpb.AwaitingReason(err) != "":
		e.reason, e.advice, _ = strings.Cut("it is "+inspectpb.AwaitingReason(err), ". ")
	case errors.Is(err, inspectpb.ErrStarting):
		e.reason = "it is starting, and cannot authenticate clients without quorum"
		e.advice = "Start the members that are down."
		e.loginUnavailable = true
	case isTimeout(err):
		e.reason = fmt.Sprintf("timed out after %v", timeout)
		e.down = true
		e.advice = "It is hung, unreachable or still starting. Raise --command-timeout to wait " +
			"longer."
	case broken && strings.Contains(reason, "refused"):
		e.reason = connectionRefused
		e.down = true
		e.advice = "Start it. If it is running, check its --listen-client-urls."
	case broken:
		e.reason, e.detail, e.down, e.advice = "no connection", reason, true, tlsAdvice(reason)
	case isConnectionLost(err):
		e.reason = "connection closed"
		e.down = true
	case isUnknownMethod(err):
		e.reason = needsDetcdMessage
		e.advice = "`" + pr.app.name + " endpoint status` works with it."
	case errors.Is(err, rpctypes.ErrUserEmpty):
		e.reason, e.advice = "authentication required", pr.app.adviceFor(err)
	case errors.Is(err, rpctypes.ErrPermissionDenied):
		e.reason = "the root role is required"
		e.advice = "Pass --user root."
	default:
		e.detail, e.advice = status.Convert(err).Message(), pr.app.adviceFor(err)
	}
	return e
}

// explainLogin is explain for a login at a member that has just responded.
func (pr *prober) explainLogin(err error) *probeError {
	e := &probeError{code: codeOf(err), loginUnavailable: true}
	switch {
	case errors.Is(err, rpctypes.ErrNoLeader), errors.Is(err, inspectpb.ErrStarting):
		e.reason = "login needs quorum, and there is no leader"
	case isTimeout(err), errors.Is(err, rpctypes.ErrTimeout):
		e.reason = fmt.Sprintf("login needs quorum, and timed out after %v", pr.timeout)
	default:
		return pr.explain(err, pr.timeout)
	}
	e.advice = "Without quorum, authenticate with a client certificate (--cert, --key) or an " +
		"existing token (--auth-jwt-token)."
	return e
}

func codeOf(err error) codes.Code {
	if e := (rpctypes.EtcdError{}); errors.As(err, &e) {
		return e.Code()
	}
	if code := status.Code(err); code != codes.Unknown {
		return code
	}
	return status.FromContextError(err).Code()
}

// problems derives problems from the last probe. The members themselves need seconds to detect hung
// peers. pending lists the voters that do not count toward quorum yet.
func (pr *prober) problems(pending []uint64) (problems []show.TopProblem) {
	voters, down := 0, 0
	for _, info := range pr.newestMemberList() {
		if !info.GetIsLearner() && !slices.Contains(pending, info.GetID()) {
			voters++
			if pr.isDown(info.GetID()) {
				down++
			}
		}
	}
	if down > 0 && voters-down <= voters/2 {
		problems = append(problems, toTopProblem(clusterhealth.NoResponse(down, voters)))
	}
	for _, member := range pr.members {
		if downgrade := member.status.GetDowngradeInfo(); downgrade.GetEnabled() {
			problems = append(problems, show.TopProblem{
				Text: fmt.Sprintf("The data format is held for a rollback (downgrade target %s).",
					downgrade.GetTargetVersion()),
				Advice: "Once you no longer need a rollback, run `" + pr.app.name + " upgrade finish`.",
			})
			break
		}
	}
	isUp := func(member *probedMember) bool { return member.err == nil || member.err.loginUnavailable }
	if pr.needsDiscovery && slices.ContainsFunc(pr.members, isUp) {
		problems = append(problems, show.TopProblem{
			Text:   "The member list is unavailable, so only --endpoints were queried.",
			Advice: "Make sure that --endpoints lists all members.",
		})
	}
	return problems
}

// isDown reports whether a member was probed and none of its endpoints responded.
func (pr *prober) isDown(id uint64) (down bool) {
	for _, member := range pr.members {
		if member.info.GetID() == id {
			if down = member.err != nil && member.err.down; !down {
				break
			}
		}
	}
	return down
}
