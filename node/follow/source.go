package follow

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine"
)

// This file is the questions to the source.

// answer is any of the source's.
type answer interface{ GetHeader() *pb.ResponseHeader }

// HeadRequest returns the cheapest linearizable read. Its answer has the source's revision.
func HeadRequest() *pb.RangeRequest { return &pb.RangeRequest{Key: []byte{0}, CountOnly: true} }

// CheckHead refuses the answer to a HeadRequest that was made when the shadow had a revision, if it
// is not of the history that the shadow has.
func CheckHead(h *pb.ResponseHeader, f *statemachine.Following, had int64) error {
	if err := checkCluster(h, f); err != nil || h.GetRevision() >= had {
		return err
	}
	return errApart(fmt.Sprintf("the source has revision %d, and has had %d before: it was restored, "+
		"or has lost data", h.GetRevision(), had))
}

func checkCluster(h *pb.ResponseHeader, f *statemachine.Following) error {
	if known := f.Source.ClusterID; known != 0 && h.GetClusterId() != known {
		return errApart(fmt.Sprintf("the source is the cluster %x, and %x has answered: it was "+
			"restored, or an endpoint leads elsewhere", known, h.GetClusterId()))
	}
	return nil
}

func (l *Leader) endpoint() string { return l.Endpoints[l.at] }

// leave goes on to the next endpoint, unless that was done since this one was chosen.
func (l *Leader) leave(endpoint string) {
	if l.endpoint() == endpoint {
		l.at = (l.at + 1) % len(l.Endpoints)
	}
}

// is says whether an error is one of etcd's.
func is(err, target error) bool {
	got, _ := status.FromError(err)
	return err != nil && strings.HasSuffix(got.Message(), status.Convert(target).Message())
}

// ask asks one endpoint. An answer of another cluster is an error.
func ask[R answer](l *Leader, endpoint string, request proto.Message, done func(R, error)) {
	l.Source.Ask(endpoint, request, func(m proto.Message, err error) {
		if l.ended {
			return
		}
		r, _ := m.(R)
		if err != nil {
			name := strings.TrimSuffix(string(proto.MessageName(request).Name()), "Request")
			done(r, fmt.Errorf("%s at %s: %w", name, endpoint, err))
			return
		}
		if r.GetHeader().GetClusterId() != 0 { // etcd 3.4 answers Alarm without one
			err = checkCluster(r.GetHeader(), l.state())
		}
		if err == nil {
			l.term = max(l.term, r.GetHeader().GetRaftTerm())
		}
		done(r, err)
	})
}

// need is ask for a step that can't go on without the answer. The next round asks elsewhere.
func need[R answer](l *Leader, endpoint string, request proto.Message, done func(error),
	next func(R)) {
	ask(l, endpoint, request, func(r R, err error) {
		if err != nil {
			l.leave(endpoint)
			done(err)
			return
		}
		next(r)
	})
}

// askHead finds the source's revision. What that endpoint answers by itself from then on holds all
// that the source had acknowledged before.
func (l *Leader) askHead(endpoint string, done func(error), next func(head int64)) {
	had := l.View().Revision()
	need(l, endpoint, HeadRequest(), done, func(r *pb.RangeResponse) {
		if err := CheckHead(r.GetHeader(), l.state(), had); err != nil {
			done(err)
			return
		}
		l.head = max(l.head, r.GetHeader().GetRevision())
		next(r.GetHeader().GetRevision())
	})
}

// look finds the source's revision, and follows its compactions.
func (l *Leader) look(done func(error)) {
	endpoint := l.endpoint()
	failed := func(err error) {
		// An open watch outlasts a login. But the users that protect its keys could not be copied.
		if is(err, rpctypes.ErrGRPCUserEmpty) || is(err, rpctypes.ErrGRPCAuthFailed) ||
			is(err, rpctypes.ErrGRPCPermissionDenied) {
			l.closeFeed()
		}
		done(err)
	}
	l.askHead(endpoint, failed, func(int64) {
		l.askCompacted(endpoint, then(done, func() { l.compact(done) }))
	})
}

// askCompacted finds how far the source is compacted. No call tells that, but for a watch that
// begins too early; and one that does not would have the source read all of its history.
func (l *Leader) askCompacted(endpoint string, done func(error)) {
	oldest := HeadRequest()
	oldest.Revision, oldest.Serializable = max(1, l.compacted), true
	ask(l, endpoint, oldest, func(_ *pb.RangeResponse, err error) {
		if !is(err, rpctypes.ErrGRPCCompacted) {
			done(err)
			return
		}
		feed := l.Source.Watch(endpoint, 1)
		l.asking = append(l.asking, asked{feed, l.Now()})
		feed.Next(func(all []*pb.WatchResponse, err error) {
			feed.Close()
			l.asking = slices.DeleteFunc(l.asking, func(a asked) bool { return a.feed == feed })
			switch {
			case l.ended:
			case err != nil:
				done(fmt.Errorf("the watch at %s: %w", endpoint, err))
			default:
				l.compacted = max(l.compacted, all[0].GetCompactRevision())
				done(nil)
			}
		})
	})
}

// compact compacts as the source has, once the shadow has that revision.
func (l *Leader) compact(done func(error)) {
	v := l.View()
	if l.compacted <= max(0, v.CompactRevision()) || l.compacted > v.Revision() ||
		v.Following().Phase == statemachine.Copying {
		done(nil)
		return
	}
	l.propose(&statemachine.Follow{Kind: statemachine.FollowCompact, Revision: l.compacted}, done)
}

// survey finds the source's members, and which endpoint leads to which.
func (l *Leader) survey(done func(error)) {
	endpoint := l.endpoint()
	l.askHead(endpoint, done, func(int64) {
		need(l, endpoint, &pb.MemberListRequest{}, done, func(list *pb.MemberListResponse) {
			said, left := make([]*pb.StatusResponse, len(l.Endpoints)), len(l.Endpoints)
			var apart error
			for i, one := range l.Endpoints {
				ask(l, one, &pb.StatusRequest{}, func(r *pb.StatusResponse, err error) {
					if err == nil {
						said[i], l.versions[one] = r, r.GetVersion()
					} else if errors.As(err, new(errApart)) {
						apart = err
					}
					if left--; left == 0 {
						then(done, func() { l.noteSurvey(list, said, done) })(apart)
					}
				})
			}
		})
	})
}

// noteSurvey proposes what is new. said is by endpoint, and nil where one has not answered.
func (l *Leader) noteSurvey(list *pb.MemberListResponse, said []*pb.StatusResponse,
	done func(error)) {
	known := &l.state().Source
	s := statemachine.Source{Endpoints: l.Endpoints, ClusterID: list.GetHeader().GetClusterId(),
		Term: max(known.Term, l.term)}
	for _, r := range said {
		l.leads = cmp.Or(r.GetLeader(), l.leads)
		s.Alarmed = s.Alarmed || slices.ContainsFunc(r.GetErrors(), func(text string) bool {
			return strings.Contains(text, pb.AlarmType_CORRUPT.String())
		})
	}
	for _, m := range list.GetMembers() {
		s.Members = append(s.Members, statemachine.SourceMember{ID: m.GetID(), Name: m.GetName()})
	}
	slices.SortFunc(s.Members, func(a,
		b statemachine.SourceMember) int {
		return cmp.Compare(a.ID, b.ID)
	})
	for i, endpoint := range l.Endpoints {
		id := cmp.Or(said[i].GetHeader().GetMemberId(), memberAt(known, endpoint),
			advertiser(list, endpoint))
		for j := range s.Members {
			if m := &s.Members[j]; m.ID == id && (m.Endpoint == "" || said[i] != nil) {
				m.Endpoint = endpoint
			}
		}
	}
	if s.Equal(known) {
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
