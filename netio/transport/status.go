package transport

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/node/port"
)

// stats is what is counted about a peer.
type stats struct {
	sentBytes, sentMessages, receivedBytes, receivedMessages, dropped, dialFailures atomic.Uint64
	disconnects                                                                     atomic.Uint64
	// smoothedRTT is in nanoseconds; 0: unknown.
	smoothedRTT atomic.Int64
}

// observeRTT smooths the round-trip time as TCP does (RFC 6298): each new value counts an eighth.
// Where answers come on two connections at the same moment, one may be left out.
func (s *stats) observeRTT(rtt time.Duration) {
	old := s.smoothedRTT.Load()
	if old == 0 {
		s.smoothedRTT.Store(max(int64(rtt), 1))
		return
	}
	s.smoothedRTT.Store(max(old+(int64(rtt)-old)/8, 1))
}

// PeerStatus is what a transport knows of a peer. Counters begin at 0 when the peer is first named to the transport.
type PeerStatus struct {
	ID   port.MemberID
	URLs []string
	// ConnectedSince is since when messages can go to the peer without a break, zero if they can't
	// now. HeardSince is the same for messages from the peer.
	ConnectedSince, HeardSince time.Time
	// Borrows says that messages to the peer go over a connection that the peer has dialled, as
	// this member can't dial it.
	Borrows bool
	// RTT is the smoothed round-trip time, zero if none was measured yet.
	RTT time.Duration
	// SentBytes and ReceivedBytes include the framing.
	SentBytes, ReceivedBytes       uint64
	SentMessages, ReceivedMessages uint64
	// DroppedMessages counts messages that could not be sent: the peer was out of reach, or too much waited for it.
	DroppedMessages uint64
	DialFailures    uint64
	// Disconnects counts how often the last connection for messages to the peer was lost.
	Disconnects uint64
	// QueuedMessages and QueuedBytes wait to be sent.
	QueuedMessages, QueuedBytes int
}

// Active says whether messages can go both ways, as far as this side knows.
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

// Peer returns the status of one peer, if it is one.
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
	s.URLs, s.Borrows = p.link.URLs(), p.link.Borrows()
	if since, ok := p.link.SendsSince(); ok {
		s.ConnectedSince = p.t.startedAt.Add(time.Duration(since))
	}
	if since, ok := p.link.HeardSince(p.t.instant()); ok {
		s.HeardSince = p.t.startedAt.Add(time.Duration(since))
	}
	for i := range p.queues {
		s.QueuedMessages += p.queues[i].len()
		s.QueuedBytes += p.queues[i].bytes
	}
	return s
}
