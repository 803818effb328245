package client

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// earlyResumes lists the watches of a stream that clientv3 would resume at the revision of their
// creation: those without a start revision, until they get another response.
type earlyResumes struct {
	created int // responses to create requests so far
	watches []earlyResume
}

type earlyResume struct {
	id, revision int64
	request      *pb.WatchCreateRequest
}

// trackResumes records a response that the member sends.
func (s *watchStream) trackResumes(resp *pb.WatchResponse) {
	e, id := &s.earlyResumes, resp.GetWatchId()
	if !resp.GetCreated() {
		e.watches = slices.DeleteFunc(e.watches, func(w earlyResume) bool {
			return id == w.id || id == -1
		})
		return
	}
	r := s.Records[e.created].Request
	e.created++
	if !resp.GetCanceled() && r.GetStartRevision() == 0 && len(r.GetFilters()) == 0 {
		e.watches = append(e.watches, earlyResume{id, resp.GetHeader().GetRevision(), r})
	}
}

// checkResumes checks, when the member has ended the stream in order, that no resumed watch would
// deliver a put from before it began.
func (s *watchStream) checkResumes() {
	v := s.Res.Member.AcquireView()
	defer v.Release()
	for _, w := range s.earlyResumes.watches {
		puts, err := v.Range(&pb.RangeRequest{Key: w.request.GetKey(), KeysOnly: true,
			RangeEnd: w.request.GetRangeEnd(), Revision: w.revision, MinModRevision: w.revision})
		if err == nil && puts.Len() > 0 {
			s.watcher.Run.Failf("a resumed watch repeats no event", "%s ends the stream of "+
				"watcher %d, whose watch %d would resume at the put of revision %d",
				s.To.Name, s.watcher.ID, w.id, w.revision)
		}
	}
}
