package follow

import (
	"cmp"
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine"
)

// survey finds the source's members, and which endpoint leads to which.
func (l *Leader) survey(done func(error)) {
	l.surveyObstacles(func(_ []string, err error) { done(err) })
}

// askStatuses asks all endpoints. Once every member has answered it waits no longer: the address of
// a removed member may hang.
func (l *Leader) askStatuses(done func(map[string]*pb.StatusResponse, error)) {
	answers := map[string]*pb.StatusResponse{} // looked up, never ranged
	missing := func(m statemachine.SourceMember) bool {
		return answers[m.Endpoint].GetHeader().GetMemberId() != m.ID
	}
	left := len(l.Endpoints)
	for _, endpoint := range l.Endpoints {
		ask(l.client, endpoint, &pb.StatusRequest{}, func(r *pb.StatusResponse, err error) {
			if left == 0 {
				return
			}
			left--
			if err == nil {
				answers[endpoint] = r
			}
			switch members := l.state().Source.Members; {
			case errors.As(err, new(errApart)):
				left = 0
				done(nil, err)
			case left == 0, len(members) > 0 && !slices.ContainsFunc(members, missing):
				left = 0
				done(answers, nil)
			}
		})
	}
}

// askMembers gets the member list, preferably from a voter that has just answered.
func (l *Leader) askMembers(answers map[string]*pb.StatusResponse, done func(error)) {
	endpoint := l.endpoint()
	for _, other := range l.Endpoints {
		if r := answers[endpoint]; r.GetLeader() == 0 || r.GetIsLearner() {
			endpoint = other
		}
	}
	l.askHead(endpoint, done, func(int64) {
		need(l.client, endpoint, &pb.MemberListRequest{}, done, func(list *pb.MemberListResponse) {
			l.noteSurvey(list, answers, done)
		})
	})
}

// noteSurvey proposes what is new. said is by endpoint, and nil where one has not answered.
func (l *Leader) noteSurvey(list *pb.MemberListResponse, said map[string]*pb.StatusResponse,
	done func(error)) {
	known := &l.state().Source
	s := statemachine.Source{Endpoints: l.Endpoints, ClusterID: list.GetHeader().GetClusterId(),
		Term: max(known.Term, l.term)}
	for _, endpoint := range l.Endpoints {
		l.leads = cmp.Or(said[endpoint].GetLeader(), l.leads)
		frozen, _ := alarmsOf(said[endpoint])
		s.Alarmed = s.Alarmed || frozen
	}
	for _, m := range list.GetMembers() {
		s.Members = append(s.Members, statemachine.SourceMember{ID: m.GetID(), Name: m.GetName()})
	}
	slices.SortFunc(s.Members, func(a,
		b statemachine.SourceMember) int {
		return cmp.Compare(a.ID, b.ID)
	})
	for _, endpoint := range l.Endpoints {
		id := cmp.Or(said[endpoint].GetHeader().GetMemberId(), memberAt(known, endpoint),
			advertiser(list, endpoint))
		for j := range s.Members {
			if m := &s.Members[j]; m.ID == id && (m.Endpoint == "" || said[endpoint] != nil) {
				m.Endpoint = endpoint
			}
		}
	}
	// The members that were frozen are the ones that must stop.
	if s.Equal(known) || l.state().Phase >= statemachine.Frozen {
		done(nil)
		return
	}
	l.propose(&statemachine.Follow{Kind: statemachine.FollowSurvey, Source: s}, done)
}

// memberAt is the member to which an endpoint has led; 0: none is known.
func memberAt(s *statemachine.Source, endpoint string) uint64 {
	for _, m := range s.Members {
		if m.Endpoint == endpoint {
			return m.ID
		}
	}
	return 0
}

// advertiser is the only member that names an endpoint as its own; 0: none does, or several do.
func advertiser(list *pb.MemberListResponse, endpoint string) (id uint64) {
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
