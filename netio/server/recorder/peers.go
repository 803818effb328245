package recorder

import (
	"context"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/clusterhealth"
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
	// clockOffsets is how far each responding peer's clock is ahead of this member's, by ID.
	clockOffsets atomic.Pointer[map[uint64]time.Duration]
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

// PeerNumbers returns the time series of the peers that respond, with times by this member's clock.
// It implements call.Recorder.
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
	offsets := make([]time.Duration, len(members))
	var wg sync.WaitGroup
	for i := range members {
		if members[i].ID != uint64(r.source.ID) {
			wg.Go(func() { responses[i], offsets[i] = r.fetchPeerSeries(ctx, &members[i]) })
		}
	}
	wg.Wait()
	byID := map[uint64]time.Duration{}
	for i, m := range members {
		if responses[i] != nil || m.ID == uint64(r.source.ID) {
			byID[m.ID] = offsets[i]
		}
	}
	r.peers.clockOffsets.Store(&byID)
	r.peers.responses = slices.DeleteFunc(responses, func(n *inspectpb.Numbers) bool { return n == nil })
	r.peers.fetchedAt = time.Now()
	return r.peers.responses
}

// fetchPeerSeries returns a peer's time series, or nil if the peer is down, slow or too old.
// Its times are corrected by clockOffset.
func (r *Recorder) fetchPeerSeries(ctx context.Context,
	m *logentry.MemberInfo) (_ *inspectpb.Numbers, clockOffset time.Duration) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://member"+Path, nil)
	if err != nil {
		return nil, 0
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
			clockOffset = r.clockOffset(ctx, url, n)
			for i := range n.GetUnixMs() {
				n.UnixMs[i] -= clockOffset.Milliseconds()
			}
			clusterhealth.Shift(n.GetEvents(), -clockOffset)
			return n, clockOffset
		}
	}
	return nil, 0
}

// clockOffset returns how far the clock of the peer that has just sent n is ahead, or 0 if it is
// close. An old last point is only a reason to ask: the peer's sampling may hang.
func (r *Recorder) clockOffset(ctx context.Context, url string, n *inspectpb.Numbers) time.Duration {
	const tolerance = 2 * minLiveInterval
	times := n.GetUnixMs()
	if len(times) == 0 || time.Since(time.UnixMilli(times[len(times)-1])).Abs() <= tolerance {
		return 0
	}
	sent := time.Now()
	peerTime, ok := r.source.PeerTime(ctx, url)
	offset := peerTime.Sub(sent) - time.Since(sent)/2
	if !ok || offset.Abs() <= peerTimeout { // the request's latency could explain it
		return 0
	}
	return offset
}
