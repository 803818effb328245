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
	"github.com/detcd/detcd/node/inspectpb"
)

// unanswered is why a member has not answered top or report, and what to do.
type unanswered struct {
	code codes.Code
	// why has only this program's own words, so a report may have it. detail may name addresses and
	// users.
	why, detail, advice string
	// down: nothing came from it. noLogin: it is there, but has no majority for a login.
	down, noLogin bool
	// denied is set if the server has rejected the user, or requires one.
	denied bool
}

const connectionRefused = "connection refused"

// Error has all that is known.
func (u *unanswered) Error() string {
	if u.why == "" || u.detail == "" {
		return u.why + u.detail
	}
	return u.why + ": " + u.detail
}

// explain says what an error means that has come of waiting so long at most.
func (m *askedMembers) explain(err error, waited time.Duration) *unanswered {
	err = rpctypes.Error(err)
	u := &unanswered{code: codeOf(err)}
	u.denied = errors.Is(err, rpctypes.ErrUserEmpty) || errors.Is(err, rpctypes.ErrAuthFailed) ||
		errors.Is(err, rpctypes.ErrPermissionDenied) || errors.Is(err, rpctypes.ErrInvalidAuthToken)
	reason, broken := brokenConnection(err)
	switch {
	case errors.Is(err, inspectpb.ErrStarting):
		u.why = "it is starting, and cannot authenticate clients without quorum"
		u.advice = "Start the members that are down."
		u.noLogin = true
	case tookTooLong(err):
		u.why, u.down = fmt.Sprintf("timed out after %v", waited), true
		u.advice = "It is hung, unreachable or still starting. Raise --command-timeout to wait " +
			"longer."
	case broken && strings.Contains(reason, "refused"):
		u.why, u.down = connectionRefused, true
		u.advice = "Start it. If it is running, check its --listen-client-urls."
	case broken:
		u.why, u.detail, u.down, u.advice = "no connection", reason, true, connectAdvice(reason)
	case lostConnection(err):
		u.why, u.down = "connection closed", true
	case unknownCall(err):
		u.why, u.advice = lacksOwnCalls, "`"+m.app.name+" endpoint status` works with it."
	case errors.Is(err, rpctypes.ErrUserEmpty):
		u.why, u.advice = "authentication required", m.app.adviceFor(err)
	case errors.Is(err, rpctypes.ErrPermissionDenied):
		u.why, u.advice = "the root role is required", "Pass --user root."
	default:
		u.detail, u.advice = status.Convert(err).Message(), m.app.adviceFor(err)
	}
	return u
}

// explainLogin is explain for a login at a member that has just answered.
func (m *askedMembers) explainLogin(err error) *unanswered {
	u := &unanswered{code: codeOf(err), noLogin: true}
	switch {
	case errors.Is(err, rpctypes.ErrNoLeader), errors.Is(err, inspectpb.ErrStarting):
		u.why = "login needs quorum, and there is no leader"
	case tookTooLong(err), errors.Is(err, rpctypes.ErrTimeout):
		u.why = fmt.Sprintf("login needs quorum, and timed out after %v", m.patience)
	default:
		return m.explain(err, m.patience)
	}
	u.advice = "Without quorum, authenticate with a client certificate (--cert, --key) or an " +
		"existing token (--auth-jwt-token)."
	return u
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

// problems says what follows from who has not answered the last greeting. A member itself takes
// seconds to find out that the others hang. pending are the voters that are known not to count yet.
func (m *askedMembers) problems(pending []uint64) (found []show.TopProblem) {
	voters, down := 0, 0
	for _, who := range m.known() {
		if !who.GetIsLearner() && !slices.Contains(pending, who.GetID()) {
			voters++
			if m.isDown(who.GetID()) {
				down++
			}
		}
	}
	if down > 0 && voters-down <= voters/2 {
		found = append(found, show.TopProblem{
			Text: fmt.Sprintf("No response from %d of %d voting members. If they are down, quorum is "+
				"lost and writes fail.", down, voters),
			Advice: restoreQuorum, Urgent: true,
		})
	}
	for _, one := range m.members {
		if downgrade := one.status.GetDowngradeInfo(); downgrade.GetEnabled() {
			found = append(found, show.TopProblem{
				Text: fmt.Sprintf("A downgrade to %s is enabled, which blocks format upgrades.",
					downgrade.GetTargetVersion()),
				Advice: "Once you no longer need a rollback, run `" + m.app.name + " downgrade cancel`.",
			})
			break
		}
	}
	there := func(one *askedMember) bool { return one.failed == nil || one.failed.noLogin }
	if m.unlisted && slices.ContainsFunc(m.members, there) {
		found = append(found, show.TopProblem{
			Text:   "The member list is unavailable, so only --endpoints were queried.",
			Advice: "Make sure that --endpoints lists all members.",
		})
	}
	return found
}

// isDown says whether a member was asked, and nothing came from any of its endpoints.
func (m *askedMembers) isDown(id uint64) (down bool) {
	for _, one := range m.members {
		if one.who.GetID() == id {
			if down = one.failed != nil && one.failed.down; !down {
				break
			}
		}
	}
	return down
}
