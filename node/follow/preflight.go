package follow

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// atLeast compares an etcd version with 3.minor.patch. An unknown version counts as old.
func atLeast(version string, minor, patch int) bool {
	var v [3]int
	_, _ = fmt.Sscanf(version, "%d.%d.%d", &v[0], &v[1], &v[2]) // the rest stays 0
	return slices.Compare(v[:], []int{3, minor, patch}) >= 0
}

// allAtLeast reports whether every member is known to run 3.minor or later.
func (c *client) allAtLeast(minor int) bool {
	members := c.state().Source.Members
	return len(members) > 0 && !slices.ContainsFunc(members, func(m statemachine.SourceMember) bool {
		return !atLeast(c.statuses[m.Endpoint].GetVersion(), minor, 0)
	})
}

// askVersions fetches the statuses that requireVersions lacks. A new leader's survey may have
// missed a member, and no other survey follows once the source is frozen.
func (c *client) askVersions(done func(error)) {
	c.askVersionsOf(c.state().Source.Members, nil, done)
}

// askVersionsOf goes on after a failure, as a later member's version may make the rest irrelevant.
func (c *client) askVersionsOf(
	members []statemachine.SourceMember, failed error, done func(error),
) {
	missing := c.requireVersions()
	i := slices.IndexFunc(members, func(m statemachine.SourceMember) bool {
		return m.Endpoint != "" && c.statuses[m.Endpoint] == nil
	})
	switch {
	case missing != nil && i >= 0:
		ask(c, members[i].Endpoint, &pb.StatusRequest{}, func(_ *pb.StatusResponse, err error) {
			c.askVersionsOf(members[i+1:], cmp.Or(failed, err), done)
		})
	case missing != nil && failed != nil:
		done(fmt.Errorf("%w (%w)", missing, failed))
	default:
		done(missing)
	}
}

// requireVersions fails if a member's version is unknown, unless another member is known to run
// etcd 3.4. Only that excuses a promotion from checking the users.
func (c *client) requireVersions() (err error) {
	for _, m := range c.state().Source.Members {
		switch r := c.statuses[m.Endpoint]; {
		case r == nil:
			err = fmt.Errorf("source member %s has not reported its version: start it", describe(m))
		case !atLeast(r.GetVersion(), 5, 0):
			return nil
		}
	}
	return err
}

// alarmsOf separates a promotion's alarm, which names no member, from the others.
func alarmsOf(r *pb.StatusResponse) (freeze bool, others []pb.AlarmType) {
	for _, text := range r.GetErrors() {
		switch {
		case strings.Contains(text, pb.AlarmType_NOSPACE.String()):
			others = append(others, pb.AlarmType_NOSPACE)
		case !strings.Contains(text, pb.AlarmType_CORRUPT.String()):
		case strings.Contains(text, "memberID") && !strings.Contains(text, "memberID:0 "):
			others = append(others, pb.AlarmType_CORRUPT)
		default:
			freeze = true
		}
	}
	return freeze, others
}

func describe(m statemachine.SourceMember) string {
	return fmt.Sprintf("%s (%x) at %s", m.Name, m.ID, m.Endpoint)
}

// obstacles lists why the source must not be frozen, given the statuses of one survey.
func (l *Leader) obstacles(answers map[string]*pb.StatusResponse) (why []string) {
	f := l.state()
	add := func(format string, args ...any) {
		if text := fmt.Sprintf(format, args...); !slices.Contains(why, text) {
			why = append(why, text)
		}
	}
	for _, m := range f.Source.Members {
		r := answers[m.Endpoint]
		switch {
		case m.Endpoint == "": // see Source.Unwatched
		case r == nil:
			add("source member %s is unreachable: start it, or remove it from the source", describe(m))
		case f.Users.Enabled && !atLeast(r.GetVersion(), 5, 36):
			add("etcd %s may skip permission checks in a freeze: upgrade it to 3.5.36 or later, or "+
				"stop the clients and use docs/migration.md#migrate-by-snapshot", r.GetVersion())
		}
		_, alarms := alarmsOf(r)
		for _, alarm := range alarms {
			add("the source has a %v alarm: fix its cause, and disarm it", alarm)
		}
	}
	if l.disagreement != "" {
		add("no majority of the source has the shadow's hash (%s): repair the source", l.disagreement)
	}
	return why
}

// preflight reports all obstacles, and the survey's error. The address check can take seconds, so
// it comes first: the survey must be fresh at the freeze.
func (l *Leader) preflight(done func(obstacles []string, err error)) {
	l.checkProbes(func(unobservable []string) {
		l.surveyObstacles(func(why []string, err error) { done(append(why, unobservable...), err) })
	})
}

// checkProbes lists the members whose stop the fence could not observe. A promotion would freeze
// the source, and then wait for them in vain.
func (l *Leader) checkProbes(done func(obstacles []string)) {
	checker, ok := l.Source.(port.ProbeChecker)
	members := l.state().Source.Members
	if !ok || len(members) == 0 {
		done(nil)
		return
	}
	why := make([]string, len(members))
	left := len(members)
	for i, m := range members {
		checker.CheckProbe(m.Endpoint, func(err error) {
			if err != nil {
				why[i] = fmt.Sprintf("the shadow could not see source member %s stop, as %v: fix "+
					"the name or the route, or use an IP address in --follow", describe(m), err)
			}
			left--
			if left == 0 && !l.ended {
				done(slices.DeleteFunc(why, func(text string) bool { return text == "" }))
			}
		})
	}
}

// surveyObstacles surveys the source, and reports the obstacles that its responses show.
func (l *Leader) surveyObstacles(done func(obstacles []string, err error)) {
	l.askStatuses(func(answers map[string]*pb.StatusResponse, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		l.askMembers(answers, func(err error) {
			why := l.obstacles(answers)
			if len(why) == 0 && isTrouble(err) {
				why = []string{"the source does not serve linearizable reads: check its health"}
			}
			done(why, err)
		})
	})
}

// isTrouble reports whether an error is the source's, and may pass.
func isTrouble(err error) bool {
	return err != nil && !errors.Is(err, errNotYet) && !errors.As(err, new(errApart))
}

func (l *Leader) storesPromotion() bool { return l.View().Format() >= format.FileNames }

// publishPreflight replicates the obstacles, so that every member can report them.
func (l *Leader) publishPreflight(done func(error)) {
	l.preflight(func(why []string, err error) {
		switch text := strings.Join(why, "\n"); {
		case errors.As(err, new(errApart)), text == l.state().Promotion.Preflight:
			done(err)
		case !l.storesPromotion():
			done(errors.New(strings.Join(why, "; ")))
		default:
			l.propose(&statemachine.Follow{Kind: statemachine.FollowPreflight, Text: text}, done)
		}
	})
}

// requirePreflight cancels the promotion on any obstacle. Waiting it out would freeze the source at
// a moment that nobody chose.
func (l *Leader) requirePreflight(done func(error)) {
	l.preflight(func(why []string, err error) {
		f := l.state()
		why = append(why, f.Source.Unwatched()...)
		if f.Source.Alarmed && !f.Compared {
			why = append(why, "the source already has a CORRUPT alarm")
		}
		if len(why) > 0 && !errors.As(err, new(errApart)) {
			err = errCancel(strings.Join(why, "; "))
		}
		done(err)
	})
}
