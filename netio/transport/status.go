package transport

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/node/port"
)

// stats holds a peer's counters.
type stats struct {
	sentBytes, sentMessages, receivedBytes, receivedMessages, dropped, dialFailures atomic.Uint64
	disconnects                                                                     atomic.Uint64
	// smoothedRTT is in nanoseconds, or 0 if unknown.
	smoothedRTT atomic.Int64
}

// observeRTT smooths the round-trip time as TCP does (RFC 6298), with a weight of 1/8. Concurrent
// pongs on two connections may lose a sample.
func (s *stats) observeRTT(rtt time.Duration) {
	old := s.smoothedRTT.Load()
	if old == 0 {
		s.smoothedRTT.Store(max(int64(rtt), 1))
		return
	}
	s.smoothedRTT.Store(max(old+(int64(rtt)-old)/8, 1))
}

// PeerStatus is a peer's connection state. Its counters start at 0 when the peer is added.
type PeerStatus struct {
	ID   port.MemberID
	URLs []string
	// ConnectedSince is since when sending has been possible without interruption, or zero if it is
	// not. HeardSince is the same for receiving.
	ConnectedSince, HeardSince time.Time
	// UsesInbound is set if messages use an inbound connection, because this member cannot dial the
	// peer.
	UsesInbound bool
	// OtherCluster is set if the peer is not connected, and a member of another cluster responds at
	// one of its URLs. Inbound connections do not count, as any process can dial a member.
	OtherCluster bool
	// RTT is the smoothed round-trip time, zero if none was measured yet.
	RTT time.Duration
	// SentBytes and ReceivedBytes include the framing.
	SentBytes, ReceivedBytes       uint64
	SentMessages, ReceivedMessages uint64
	// DroppedMessages counts the messages dropped because the peer was unreachable, or its queue
	// was full.
	DroppedMessages uint64
	DialFailures    uint64
	// Disconnects counts how often the last connection for messages to the peer was lost.
	Disconnects uint64
	// QueuedMessages and QueuedBytes wait to be sent.
	QueuedMessages, QueuedBytes int
}

// Active reports whether both directions appear to be connected.
func (s PeerStatus) Active() bool { return !s.ConnectedSince.IsZero() && !s.HeardSince.IsZero() }

// Peers returns the status of all peers, in the order of their ids.
func (t *Transport) Peers() []PeerStatus {
	t.mu.RLock()
	all := make([]PeerStatus, 0, len(t.peers))
	for _, p := range t.peers {
		all = append(all, p.status())
	}
	t.mu.RUnlock()
	slices.SortFunc(all, func(a, b PeerStatus) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// Peer returns the status of one peer, and whether it is known.
func (t *Transport) Peer(id port.MemberID) (PeerStatus, bool) {
	p := t.peer(id)
	if p == nil {
		return PeerStatus{}, false
	}
	return p.status(), true
}

func (p *peer) status() PeerStatus {
	s := PeerStatus{
		ID:               p.id,
		RTT:              time.Duration(p.stats.smoothedRTT.Load()),
		SentBytes:        p.stats.sentBytes.Load(),
		ReceivedBytes:    p.stats.receivedBytes.Load(),
		SentMessages:     p.stats.sentMessages.Load(),
		ReceivedMessages: p.stats.receivedMessages.Load(),
		DroppedMessages:  p.stats.dropped.Load(),
		DialFailures:     p.stats.dialFailures.Load(),
		Disconnects:      p.stats.disconnects.Load(),
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s.URLs, s.UsesInbound = p.link.URLs(), p.link.SendsOnInbound()
	if since, ok := p.link.SendsSince(); ok {
		s.ConnectedSince = p.t.startedAt.Add(time.Duration(since))
	}
	if since, ok := p.link.HeardSince(p.t.instant()); ok {
		s.HeardSince = p.t.startedAt.Add(time.Duration(since))
	}
	isCurrent := func(url string) bool { return slices.Contains(s.URLs, url) }
	s.OtherCluster = !s.Active() && slices.ContainsFunc(p.otherCluster, isCurrent)
	for i := range p.queues {
		s.QueuedMessages += p.queues[i].len()
		s.QueuedBytes += p.queues[i].bytes
	}
	return s
}
