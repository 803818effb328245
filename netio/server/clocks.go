package server

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/transport"
)

const (
	// The interval and the tolerated drift are etcd's.
	clockCheckInterval = 30 * time.Second
	maxClockDrift      = time.Second

	// probePath is the peer endpoint that reports the member's time.
	probePath     = "/raft/probing"
	probeTimeout  = 5 * time.Second
	maxProbeBytes = 1 << 10
)

// checkClocks warns about each connected peer whose clock differs from this member's. Consensus
// does not depend on clocks, so nothing else would reveal the cause of rejected tokens.
func (s *instance) checkClocks() {
	for _, peer := range s.peers.Peers() {
		if peer.Active() {
			s.checkClock(peer)
		}
	}
}

func (s *instance) checkClock(peer transport.PeerStatus) {
	for _, url := range peer.URLs {
		sent := time.Now()
		peerTime, ok := s.probeTime(s.ctx, url)
		if !ok {
			continue // the transport reports unreachable peers
		}
		drift := clockDrift(sent, peerTime, time.Now())
		if drift.Abs() > maxClockDrift {
			// The message begins as etcd's does, for alerts that match on it.
			s.log.Warn("prober found high clock drift: synchronize the members' clocks (NTP). "+
				"Auth tokens, restores by time and backup retention depend on them",
				zap.String("remote-peer-id", formatID(peer.ID)),
				zap.Duration("clock-drift", drift.Round(time.Millisecond)))
		}
		return
	}
}

// probeTime requests the time of the member at a peer URL.
func (s *instance) probeTime(ctx context.Context, url string) (_ time.Time, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://member"+probePath, nil)
	if err != nil {
		return time.Time{}, false
	}
	response, err := s.peers.PeerRoundTrip(url, request)
	if err != nil {
		return time.Time{}, false
	}
	defer response.Body.Close()
	var probe struct{ Now time.Time }
	err = json.NewDecoder(io.LimitReader(response.Body, maxProbeBytes)).Decode(&probe)
	return probe.Now, err == nil && !probe.Now.IsZero()
}

// clockDrift returns the smallest possible offset of a peer's clock; it is negative if that clock
// is behind. The peer read it between sent and received, so latency is never taken for drift.
func clockDrift(sent, peerTime, received time.Time) time.Duration {
	if peerTime.Before(sent) {
		return peerTime.Sub(sent)
	}
	return max(peerTime.Sub(received), 0)
}
