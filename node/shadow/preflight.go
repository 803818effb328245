package shadow

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/logentry"
)

// versionAtLeast compares an etcd version with 3.minor.patch. An unknown version counts as old.
func versionAtLeast(version string, minor, patch int) bool {
	var v [3]int
	_, _ = fmt.Sscanf(version, "%d.%d.%d", &v[0], &v[1], &v[2]) // the rest stays 0
	return slices.Compare(v[:], []int{3, minor, patch}) >= 0
}

// allAtLeast reports whether every member is known to run 3.minor or later.
func (c *client) allAtLeast(minor int) bool {
	members := c.state().Source.Members
	return len(members) > 0 && !slices.ContainsFunc(members, func(m logentry.SourceMember) bool {
		return !versionAtLeast(c.statuses[m.Endpoint].GetVersion(), minor, 0)
	})
}

// fetchVersions fetches the statuses that requireVersions lacks. A new leader's survey may have
// missed a member, and no other survey follows once the source is frozen.
func (c *client) fetchVersions(done func(error)) {
	c.fetchVersionsOf(c.state().Source.Members, nil, done)
}

// fetchVersionsOf continues after a failure, as a later member's version may make the rest
// irrelevant.
func (c *client) fetchVersionsOf(
	members []logentry.SourceMember, firstErr error, done func(error),
) {
	versionErr := c.requireVersions()
	i := slices.IndexFunc(members, func(m logentry.SourceMember) bool {
		return m.Endpoint != "" && c.statuses[m.Endpoint] == nil
	})
	switch {
	case versionErr != nil && i >= 0:
		call(c, members[i].Endpoint, &pb.StatusRequest{}, func(_ *pb.StatusResponse, err error) {
			c.fetchVersionsOf(members[i+1:], cmp.Or(firstErr, err), done)
		})
	case versionErr != nil && firstErr != nil:
		done(fmt.Errorf("%w (%w)", versionErr, firstErr))
	default:
		done(versionErr)
	}
}

// requireVersions fails if a member's version is unknown, unless another member is known to run
// etcd 3.4. Only that excuses a promotion from checking the users.
func (c *client) requireVersions() (err error) {
	for _, m := range c.state().Source.Members {
		switch r := c.statuses[m.Endpoint]; {
		case r == nil:
			err = fmt.Errorf("source member %s has not reported its version: start it", describeMember(m))
		case !versionAtLeast(r.GetVersion(), 5, 0):
			return nil
		}
	}
	return err
}

// alarmsOf separates a promotion's alarm, which names no member, from the others.
func alarmsOf(r *pb.StatusResponse) (hasFreezeAlarm bool, others []pb.AlarmType) {
	for _, text := range r.GetErrors() {
		switch {
		case strings.Contains(text, pb.AlarmType_NOSPACE.String()):
			others = append(others, pb.AlarmType_NOSPACE)
		case !strings.Contains(text, pb.AlarmType_CORRUPT.String()):
		case strings.Contains(text, "memberID") && !strings.Contains(text, "memberID:0 "):
			others = append(others, pb.AlarmType_CORRUPT)
		default:
			hasFreezeAlarm = true
		}
	}
	return hasFreezeAlarm, others
}

func describeMember(m logentry.SourceMember) string {
	return fmt.Sprintf("%s (%x) at %s", m.Name, m.ID, m.Endpoint)
}

// obstacles lists why the source must not be frozen, given the statuses of one survey.
func (l *Leader) obstacles(statuses map[string]*pb.StatusResponse) (reasons []string) {
	f := l.state()
	add := func(format string, args ...any) {
		if text := fmt.Sprintf(format, args...); !slices.Contains(reasons, text) {
			reasons = append(reasons, text)
		}
	}
	for _, m := range f.Source.Members {
		r := statuses[m.Endpoint]
		switch {
		case m.Endpoint == "": // see Source.Unwatched
		case r == nil:
			add("source member %s is unreachable: start it, or remove it from the source", describeMember(m))
		case f.Users.Enabled && !versionAtLeast(r.GetVersion(), 5, 36):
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
	return reasons
}

// preflight reports all obstacles, and the survey's error. The address check can take seconds, so
// it comes first: the survey must be fresh at the freeze.
func (l *Leader) preflight(done func(obstacles []string, err error)) {
	l.checkProbes(func(unobservable []string) {
		l.surveyObstacles(func(reasons []string, err error) { done(append(reasons, unobservable...), err) })
	})
}

// checkProbes lists the members whose stop the fence could not observe. A promotion would freeze
// the source, and then wait for them in vain.
func (l *Leader) checkProbes(done func(obstacles []string)) {
	members := l.state().Source.Members
	if len(members) == 0 {
		done(nil)
		return
	}
	reasons := make([]string, len(members))
	pending := len(members)
	for i, m := range members {
		l.Source.CheckProbe(m.Endpoint, func(err error) {
			if err != nil {
				reasons[i] = fmt.Sprintf("the shadow could not see source member %s stop, as %v: fix "+
					"the name or the route, or use an IP address in --follow", describeMember(m), err)
			}
			pending--
			if pending == 0 && !l.closed {
				done(slices.DeleteFunc(reasons, func(text string) bool { return text == "" }))
			}
		})
	}
}

// surveyObstacles surveys the source, and reports the obstacles that its responses show.
func (l *Leader) surveyObstacles(done func(obstacles []string, err error)) {
	l.fetchStatuses(func(statuses map[string]*pb.StatusResponse, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		l.fetchMembers(statuses, func(err error) {
			reasons := l.obstacles(statuses)
			if len(reasons) == 0 && isTransient(err) {
				reasons = []string{"the source does not serve linearizable reads: check its health"}
			}
			done(reasons, err)
		})
	})
}

// isTransient reports whether err is a failure of the source that may clear by itself.
func isTransient(err error) bool {
	return err != nil && !errors.Is(err, errRetry) && !errors.As(err, new(errDiverged))
}

// publishPreflight replicates the obstacles, so that every member can report them.
func (l *Leader) publishPreflight(done func(error)) {
	l.preflight(func(reasons []string, err error) {
		switch text := strings.Join(reasons, "\n"); {
		case errors.As(err, new(errDiverged)), text == l.state().Promotion.Preflight:
			done(err)
		default:
			l.propose(&logentry.Follow{Kind: logentry.FollowPreflight, Text: text}, done)
		}
	})
}

// requirePreflight cancels the promotion on any obstacle. Waiting instead would freeze the source
// at an unpredictable time.
func (l *Leader) requirePreflight(done func(error)) {
	l.preflight(func(reasons []string, err error) {
		f := l.state()
		reasons = append(reasons, f.Source.Unwatched()...)
		if f.Source.Alarmed && !f.Compared {
			reasons = append(reasons, "the source already has a CORRUPT alarm")
		}
		if len(reasons) > 0 && !errors.As(err, new(errDiverged)) {
			err = errCancel(strings.Join(reasons, "; "))
		}
		done(err)
	})
}
