package recorder

import (
	"context"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Path is the peer endpoint at which members fetch each other's time series. A browser cannot do so
// itself: it may reach only one member, and must not send its token to other addresses.
const Path = "/members/numbers"

const (
	// peerTimeout bounds the wait for the peers' responses.
	peerTimeout = time.Second
	// peerCacheTTL is how long responses are reused, so that clients cannot flood the peer ports.
	peerCacheTTL = 2 * time.Second
	// maxResponseBytes bounds a response. An hour of data is about 60 KB.
	maxResponseBytes = 1 << 20
)

// peerCache holds the peers' last responses.
type peerCache struct {
	mu        sync.Mutex // held during a fetch
	fetchedAt time.Time
	responses []*inspectpb.Numbers
}

// Numbers returns this member's time series for the last hour and its problems, as served at Path.
// The same facts are public at /metrics, and the events are as harmless.
func (r *Recorder) Numbers() *inspectpb.Numbers {
	points := r.recentPoints(time.Hour)
	times, series := toSeries(points)
	d := r.newDiagnosis(points, r.members())
	return &inspectpb.Numbers{
		Member: uint64(r.source.ID), UnixMs: times, Series: series, Details: r.details(),
		Health: d.status.Health.Cause.String(), Problems: d.problems(), Members: d.members,
		Events: r.events(),
	}
}

// PeerNumbers returns the time series of the peers that respond. It implements call.Recorder.
func (r *Recorder) PeerNumbers() []*inspectpb.Numbers {
	r.peers.mu.Lock()
	defer r.peers.mu.Unlock()
	if time.Since(r.peers.fetchedAt) < peerCacheTTL {
		return r.peers.responses
	}
	v := r.source.Driver.View()
	members := v.Members()
	v.Release()
	ctx, cancel := context.WithTimeout(context.Background(), peerTimeout)
	defer cancel()
	responses := make([]*inspectpb.Numbers, len(members))
	var wg sync.WaitGroup
	for i := range members {
		if members[i].ID != uint64(r.source.ID) {
			wg.Go(func() { responses[i] = r.fetchPeerSeries(ctx, &members[i]) })
		}
	}
	wg.Wait()
	r.peers.responses = slices.DeleteFunc(responses, func(n *inspectpb.Numbers) bool { return n == nil })
	r.peers.fetchedAt = time.Now()
	return r.peers.responses
}

// fetchPeerSeries returns a peer's time series, or nil if the peer is down, slow or too old.
func (r *Recorder) fetchPeerSeries(ctx context.Context, m *logentry.MemberInfo) *inspectpb.Numbers {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://member"+Path, nil)
	if err != nil {
		return nil
	}
	for _, url := range m.PeerURLs {
		resp, err := r.source.PeerRoundTrip(url, req)
		if err != nil {
			continue
		}
		body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
		resp.Body.Close()
		n := &inspectpb.Numbers{}
		valid := err == nil && resp.StatusCode == http.StatusOK && proto.Unmarshal(body, n) == nil
		if valid && n.GetMember() == m.ID { // the URL may belong to another member by now
			return n
		}
	}
	return nil
}
