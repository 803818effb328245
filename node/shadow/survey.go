package shadow

import (
	"cmp"
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/logentry"
)

// survey discovers the source's members, and maps the endpoints to them.
func (l *Leader) survey(done func(error)) {
	l.surveyObstacles(func(_ []string, err error) { done(err) })
}

// fetchStatuses queries all endpoints. It stops waiting once every member has responded, as a
// removed member's address may hang.
func (l *Leader) fetchStatuses(done func(map[string]*pb.StatusResponse, error)) {
	statuses := map[string]*pb.StatusResponse{} // never iterated
	isMissing := func(m logentry.SourceMember) bool {
		return statuses[m.Endpoint].GetHeader().GetMemberId() != m.ID
	}
	pending := len(l.Endpoints)
	for _, endpoint := range l.Endpoints {
		call(l.client, endpoint, &pb.StatusRequest{}, func(r *pb.StatusResponse, err error) {
			if pending == 0 {
				return
			}
			pending--
			if err == nil {
				statuses[endpoint] = r
			}
			switch members := l.state().Source.Members; {
			case errors.As(err, new(errDiverged)):
				pending = 0
				done(nil, err)
			case pending == 0, len(members) > 0 && !slices.ContainsFunc(members, isMissing):
				pending = 0
				done(statuses, nil)
			}
		})
	}
}

// fetchMembers fetches the member list, preferably from a voter that has just responded.
func (l *Leader) fetchMembers(statuses map[string]*pb.StatusResponse, done func(error)) {
	endpoint := l.endpoint()
	for _, other := range l.Endpoints {
		if r := statuses[endpoint]; r.GetLeader() == 0 || r.GetIsLearner() {
			endpoint = other
		}
	}
	l.fetchHead(endpoint, done, func(int64) {
		callOrFail(l.client, endpoint, &pb.MemberListRequest{}, done, func(list *pb.MemberListResponse) {
			l.proposeSurvey(list, statuses, done)
		})
	})
}

// proposeSurvey proposes the survey's result, if it has changed. statuses omits the endpoints that
// did not respond.
func (l *Leader) proposeSurvey(list *pb.MemberListResponse, statuses map[string]*pb.StatusResponse,
	done func(error)) {
	known := &l.state().Source
	s := logentry.Source{Endpoints: l.Endpoints, ClusterID: list.GetHeader().GetClusterId(),
		Term: max(known.Term, l.term)}
	for _, endpoint := range l.Endpoints {
		l.sourceLeader = cmp.Or(statuses[endpoint].GetLeader(), l.sourceLeader)
		frozen, _ := alarmsOf(statuses[endpoint])
		s.Alarmed = s.Alarmed || frozen
	}
	for _, m := range list.GetMembers() {
		s.Members = append(s.Members, logentry.SourceMember{ID: m.GetID(), Name: m.GetName()})
	}
	slices.SortFunc(s.Members, func(a,
		b logentry.SourceMember) int {
		return cmp.Compare(a.ID, b.ID)
	})
	for _, endpoint := range l.Endpoints {
		id := cmp.Or(statuses[endpoint].GetHeader().GetMemberId(), memberAt(known, endpoint),
			memberAdvertising(list, endpoint))
		for j := range s.Members {
			if m := &s.Members[j]; m.ID == id && (m.Endpoint == "" || statuses[endpoint] != nil) {
				m.Endpoint = endpoint
			}
		}
	}
	// The members that were frozen are the ones that must stop.
	if s.Equal(known) || l.state().Phase >= logentry.Frozen {
		done(nil)
		return
	}
	l.propose(&logentry.Follow{Kind: logentry.FollowSurvey, Source: s}, done)
}

// memberAt returns the member last seen at an endpoint, or 0.
func memberAt(s *logentry.Source, endpoint string) uint64 {
	for _, m := range s.Members {
		if m.Endpoint == endpoint {
			return m.ID
		}
	}
	return 0
}

// memberAdvertising returns the only member that advertises an endpoint, or 0 if none or several
// do.
func memberAdvertising(list *pb.MemberListResponse, endpoint string) (id uint64) {
	for _, m := range list.GetMembers() {
		if !slices.Contains(m.GetClientURLs(), endpoint) {
			continue
		}
		if id != 0 {
			return 0
		}
		id = m.GetID()
	}
	return id
}
