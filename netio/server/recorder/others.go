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
	"github.com/detcd/detcd/statemachine"
)

// Path is the page of the peer port at which members ask for each other's numbers. A browser can't
// ask them itself: it may reach only one member, and must not show its token to other addresses.
const Path = "/members/numbers"

const (
	// peerTimeout is how long the other members have for their answers.
	peerTimeout = time.Second
	// peerCacheTTL is how long their answers are used. So clients can't flood the peer ports.
	peerCacheTTL = 2 * time.Second
	// maxResponseBytes bounds an answer. An hour takes some 60 KB.
	maxResponseBytes = 1 << 20
)

// peerCache is what the other members said last.
type peerCache struct {
	mu        sync.Mutex // is held while they are asked
	fetchedAt time.Time
	responses []*inspectpb.Numbers
}

// Numbers is this member's last hour: what Path answers. /metrics shows the same to everybody.
func (r *Recorder) Numbers() *inspectpb.Numbers {
	times, series := toSeries(r.recentPoints(time.Hour))
	return &inspectpb.Numbers{Member: uint64(r.source.ID), UnixMs: times, Series: series}
}

// Others implements call.Recorder.
func (r *Recorder) Others() []*inspectpb.Numbers {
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

// fetchPeerSeries returns a member's numbers; nil: it is down, slow, or of a build that does not tell them.
func (r *Recorder) fetchPeerSeries(ctx context.Context, m *statemachine.MemberInfo) *inspectpb.Numbers {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://member"+Path, nil)
	if err != nil {
		return nil
	}
	for _, url := range m.PeerURLs {
		resp, err := r.source.AskForPage(url, req)
		if err != nil {
			continue
		}
		body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
		resp.Body.Close()
		n := &inspectpb.Numbers{}
		valid := err == nil && resp.StatusCode == http.StatusOK && proto.Unmarshal(body, n) == nil
		if valid && n.GetMember() == m.ID { // somebody else may listen there by now
			return n
		}
	}
	return nil
}
