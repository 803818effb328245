package shadow

import (
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// This file has the client of the source.

// response is any response of the source.
type response interface{ GetHeader() *pb.ResponseHeader }

// HeadRequest returns the cheapest linearizable read. Its response has the source's revision.
func HeadRequest() *pb.RangeRequest { return &pb.RangeRequest{Key: []byte{0}, CountOnly: true} }

// CheckHead returns an error if the response to a HeadRequest comes from another cluster, or is
// behind shadowRevision, the shadow's revision when the request was sent.
func CheckHead(h *pb.ResponseHeader, f *statemachine.Following, shadowRevision int64) error {
	if err := checkCluster(h, f); err != nil || h.GetRevision() >= shadowRevision {
		return err
	}
	return errDiverged(fmt.Sprintf("the source's revision fell to %d from %d: it was restored, "+
		"or has lost data", h.GetRevision(), shadowRevision))
}

func checkCluster(h *pb.ResponseHeader, f *statemachine.Following) error {
	if known := f.Source.ClusterID; known != 0 && h.GetClusterId() != known {
		return errDiverged(fmt.Sprintf("the source is the cluster %x, and %x has answered: it was "+
			"restored, or an endpoint points to another cluster", known, h.GetClusterId()))
	}
	return nil
}

// client sends requests to the source, and caches data from the responses.
type client struct {
	source    port.Source
	endpoints []string
	view      func() *statemachine.View
	closed    bool
	// current is the index of the endpoint in use. It advances on failure.
	current int
	// head and term are the highest revision and Raft term seen.
	head int64
	term uint64
	// statuses has each endpoint's last status. It is never iterated.
	statuses map[string]*pb.StatusResponse
	// clusterVersion is that of the last snapshot. It is nil until one is read.
	clusterVersion *string
}

func newClient(o Options, h Host) *client {
	return &client{source: h.Source, endpoints: o.Endpoints, view: h.View,
		statuses: map[string]*pb.StatusResponse{}}
}

func (c *client) state() *statemachine.Following { return c.view().Following() }

// isVoter reports whether an endpoint leads to a member that is not known to be a learner.
func (c *client) isVoter(endpoint string) bool {
	return memberAt(&c.state().Source, endpoint) != 0 && !c.statuses[endpoint].GetIsLearner()
}

// endpoint skips learners and former members, unless there is nothing else.
func (c *client) endpoint() string {
	for i := 0; i < len(c.endpoints) && !c.isVoter(c.endpoints[c.current]); i++ {
		c.current = (c.current + 1) % len(c.endpoints)
	}
	return c.endpoints[c.current]
}

// failOver advances to the next endpoint, if the failed one is still current.
func (c *client) failOver(endpoint string) {
	if c.endpoints[c.current] == endpoint {
		c.current = (c.current + 1) % len(c.endpoints)
	}
}

// isEtcdError reports whether err has the message of the etcd error target.
func isEtcdError(err, target error) bool {
	got, _ := status.FromError(err)
	return err != nil && strings.HasSuffix(got.Message(), status.Convert(target).Message())
}

// isDenied reports whether the source has rejected the shadow's credentials, or their absence.
func isDenied(err error) bool {
	return isEtcdError(err, rpctypes.ErrGRPCUserEmpty) || isEtcdError(err, rpctypes.ErrGRPCAuthFailed) ||
		isEtcdError(err, rpctypes.ErrGRPCPermissionDenied)
}

// call sends a request to one endpoint. A response from another cluster is an error.
func call[R response](c *client, endpoint string, request proto.Message, done func(R, error)) {
	c.source.Ask(endpoint, request, func(m proto.Message, err error) {
		if c.closed {
			return
		}
		r, _ := m.(R)
		if err != nil {
			name := strings.TrimSuffix(string(proto.MessageName(request).Name()), "Request")
			done(r, fmt.Errorf("%s at %s: %w", name, endpoint, err))
			return
		}
		if r.GetHeader().GetClusterId() != 0 { // etcd 3.4 omits it in Alarm responses
			err = checkCluster(r.GetHeader(), c.state())
		}
		if err == nil {
			c.term = max(c.term, r.GetHeader().GetRaftTerm())
			if s, ok := m.(*pb.StatusResponse); ok {
				c.statuses[endpoint] = s
			}
		}
		done(r, err)
	})
}

// callOrFail is like call, but on an error it fails over and calls done instead of next.
func callOrFail[R response](c *client, endpoint string, request proto.Message, done func(error),
	next func(R)) {
	call(c, endpoint, request, func(r R, err error) {
		if err != nil {
			c.failOver(endpoint)
			done(err)
			return
		}
		next(r)
	})
}

// fetchHead fetches the source's revision. Later local reads at that endpoint reflect all writes
// that the source had acknowledged before.
func (c *client) fetchHead(endpoint string, done func(error), next func(head int64)) {
	shadowRevision := c.view().Revision()
	callOrFail(c, endpoint, HeadRequest(), done, func(r *pb.RangeResponse) {
		if err := CheckHead(r.GetHeader(), c.state(), shadowRevision); err != nil {
			done(err)
			return
		}
		c.head = max(c.head, r.GetHeader().GetRevision())
		next(r.GetHeader().GetRevision())
	})
}

// pollSource fetches the source's revision, and replicates its compactions.
func (l *Leader) pollSource(done func(error)) {
	endpoint := l.endpoint()
	onError := func(err error) {
		// An open watch outlives its credentials. Close it, as the users that protect its keys
		// could no longer be copied.
		if isDenied(err) {
			l.closeWatch()
		}
		done(err)
	}
	l.fetchHead(endpoint, onError, func(int64) {
		l.resumeTTLs()
		l.fetchCompactRevision(endpoint, then(done, func() { l.compact(done) }))
	})
}

// fetchCompactRevision finds the source's compacted revision. Only a watch from a compacted
// revision reports it. A Range checks for a compaction first, as the watch would otherwise read the
// whole history.
func (l *Leader) fetchCompactRevision(endpoint string, done func(error)) {
	oldest := HeadRequest()
	oldest.Revision = max(1, l.compacted)
	oldest.Serializable = true
	call(l.client, endpoint, oldest, func(_ *pb.RangeResponse, err error) {
		if !isEtcdError(err, rpctypes.ErrGRPCCompacted) {
			done(err)
			return
		}
		feed := l.Source.Watch(endpoint, 1)
		l.compactionProbes = append(l.compactionProbes, compactionProbe{feed, l.Now()})
		feed.Next(func(responses []*pb.WatchResponse, err error) {
			feed.Close()
			l.compactionProbes = slices.DeleteFunc(l.compactionProbes, func(probe compactionProbe) bool { return probe.feed == feed })
			switch {
			case l.closed:
			case err != nil:
				done(fmt.Errorf("the watch at %s: %w", endpoint, err))
			case l.mayBeGap(responses[0].GetCompactRevision()):
				done(nil) // the next comparison of hashes reports the compacted revision
			default:
				l.compacted = max(l.compacted, responses[0].GetCompactRevision())
				done(nil)
			}
		})
	})
}

// mayBeGap reports whether a watch may have ended at a gap in the revisions of a restored detcd,
// and not at its compacted revision. The shadow knows the gaps once it has copied them.
func (l *Leader) mayBeGap(reported int64) bool {
	v := l.View()
	return v.Following().Phase == logentry.Copying || reported == v.Gaps().End()
}

// compact repeats the source's compaction, once the shadow has that revision.
func (l *Leader) compact(done func(error)) {
	v := l.View()
	if l.compacted <= max(0, v.CompactRevision()) || l.compacted > v.Revision() ||
		v.Following().Phase == logentry.Copying {
		done(nil)
		return
	}
	l.propose(&logentry.Follow{Kind: logentry.FollowCompact, Revision: l.compacted}, done)
}
