package links

import (
	"slices"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
)

// Conn identifies a connection to the peer. The network assigns unique numbers; 0 means none.
type Conn uint64

// Failure is the reason why a dial failed.
type Failure uint8

// Failures. After one of the first three, the member may borrow the peer's inbound connection.
const (
	ConnRefused Failure = iota + 1 // connection refused
	// Unreachable means unreachable: unknown name, no route, timeout or rejected certificate.
	Unreachable
	OtherMember // the responder is not the peer
	Cut         // the connection was established, and then timed out or closed
	Rejected    // the peer rejected this member
)

// allowsBorrowing reports whether messages may use an inbound connection after this failure.
func (f Failure) allowsBorrowing() bool {
	return f == ConnRefused || f == Unreachable || f == OtherMember
}

// RedialPeriod is the usual Config.BackoffMax: the longest delay between dials.
const RedialPeriod = 500 * time.Millisecond

// Config is shared by all links of a member.
type Config struct {
	// BackoffMin and BackoffMax bound the delay between dials.
	BackoffMin, BackoffMax time.Duration
	// Silence is the idle timeout, after which the network closes a connection.
	Silence time.Duration
	// Rand returns a random number in [0, n), for jitter. Without it, two disconnected members
	// could dial in lockstep forever.
	Rand func(n int64) int64
}

// maxInboundConns limits a peer's inbound connections. There is normally one, or two while the peer
// switches over.
const maxInboundConns = 3

// Link is the connection state of one peer.
type Link struct {
	config    Config
	peer      port.MemberID
	addresses []address
	outbound  outboundConn
	inbound   []Conn // newest last

	// dialing is set while a dial to dialURL is in progress.
	dialing  bool
	dialURL  string
	attempts int
	nextDial port.Instant // earliest time of the next dial
	backoff  time.Duration

	sendConn       Conn
	sendingSince   port.Instant
	receivingSince port.Instant
	lastBorrowedAt port.Instant // when the peer last sent on outbound, or 0
	liveness       liveness
}

// address is an advertised URL of the peer.
type address struct {
	url         string
	lastFailure Failure // 0 if the last dial succeeded, or there was none
}

// outboundConn is the connection that this member dialed.
type outboundConn struct {
	conn  Conn
	url   string
	since port.Instant
}

// New returns a link to the peer at urls. The first dial is due immediately.
func New(c Config, now port.Instant, peer port.MemberID, urls []string) *Link {
	l := &Link{config: c, peer: peer, nextDial: now}
	l.SetURLs(now, urls)
	return l
}

// SetURLs replaces the peer's URLs. Existing connections stay open.
func (l *Link) SetURLs(now port.Instant, urls []string) {
	if len(urls) == 0 {
		urls = []string{""} // dialing it fails, and reports the missing URL
	}
	addresses := make([]address, len(urls))
	for i, url := range urls {
		addresses[i] = address{url: url}
		if old := l.findAddress(url); old != nil {
			addresses[i] = *old
		}
	}
	if slices.EqualFunc(addresses, l.addresses, func(a, b address) bool { return a.url == b.url }) {
		return
	}
	l.addresses = addresses
	l.attempts = 0
	l.liveness.refusals = 0 // they concern the old addresses
	l.dialNow(now)
	l.selectSendConn(now)
}

// URLs returns the peer's advertised URLs.
func (l *Link) URLs() (urls []string) {
	for _, addr := range l.addresses {
		if addr.url != "" {
			urls = append(urls, addr.url)
		}
	}
	return urls
}

func (l *Link) findAddress(url string) *address {
	for i := range l.addresses {
		if l.addresses[i].url == url {
			return &l.addresses[i]
		}
	}
	return nil
}

// Dial returns the address to dial now. The caller reports the outcome with PeerConnected or
// Failed. If ok is false, call Dial again after wait, and after any other call. A wait of 0 means
// indefinitely.
func (l *Link) Dial(now port.Instant) (url string, wait time.Duration, ok bool) {
	switch {
	case l.dialing, l.outbound.conn != 0 && l.findAddress(l.outbound.url) != nil:
		return "", 0, false
	case now < l.nextDial:
		return "", l.nextDial.Sub(now), false
	}
	l.dialing = true
	l.dialURL = l.addresses[l.attempts%len(l.addresses)].url
	l.attempts++
	return l.dialURL, 0, true
}

// PeerConnected records that a dial completed its handshake with responder on c. The caller closes
// the returned connection, if any, which may be c itself.
func (l *Link) PeerConnected(now port.Instant, c Conn, responder port.MemberID) (redundant Conn) {
	if responder != l.peer {
		l.Failed(now, OtherMember)
		return c
	}
	l.dialing = false
	addr := l.findAddress(l.dialURL)
	if addr == nil && l.outbound.conn != 0 {
		l.nextDial = now // the address is no longer advertised, and a connection exists
		return c
	}
	if addr != nil {
		addr.lastFailure = 0
	}
	redundant = l.outbound.conn
	markAddressChanged.HitIf(redundant != 0)
	l.outbound = outboundConn{conn: c, url: l.dialURL, since: now}
	l.liveness = liveness{wasConnected: true}
	l.selectSendConn(now)
	return redundant
}

// Failed records a failed dial.
func (l *Link) Failed(now port.Instant, reason Failure) {
	l.dialing = false
	if addr := l.findAddress(l.dialURL); addr != nil { // ignore failures at former addresses
		l.liveness.recordFailure(now, reason)
		addr.lastFailure = reason
		l.backOff(now)
	}
	l.selectSendConn(now)
}

// Accepted records an inbound connection that has completed its handshake. The caller closes the
// returned connection, if any.
func (l *Link) Accepted(now port.Instant, c Conn) (redundant Conn) {
	l.recordReceive(now)
	l.inbound = append(l.inbound, c)
	if i := len(l.inbound) - maxInboundConns - 1; i >= 0 {
		redundant = l.inbound[i]
	}
	l.liveness.wasConnected = true
	l.dialNow(now) // a peer that dials is usually reachable
	l.selectSendConn(now)
	return redundant
}

// Borrowed records that the peer sent data over this member's outbound connection.
func (l *Link) Borrowed(now port.Instant) {
	l.recordReceive(now)
	l.lastBorrowedAt = now
}

// Closed records that a connection was closed or timed out.
func (l *Link) Closed(now port.Instant, c Conn) {
	if l.outbound.conn == c {
		if addr := l.findAddress(l.outbound.url); addr != nil {
			addr.lastFailure = Cut
		}
		if now.Sub(l.outbound.since) >= l.config.BackoffMax {
			l.backoff = 0
		}
		l.outbound = outboundConn{}
		l.lastBorrowedAt = 0
		l.backOff(now)
	}
	l.inbound = slices.DeleteFunc(l.inbound, func(in Conn) bool { return in == c })
	if l.sendConn == c {
		l.sendConn = 0
	}
	if l.outbound.conn == 0 && len(l.inbound) == 0 {
		l.liveness.recordDisconnect(now, l.config.BackoffMax)
	}
	l.selectSendConn(now)
}

var (
	markBorrowed       = mark.New("messages to a peer switch to its inbound connection")
	markAddressChanged = mark.Rare("a connection to a peer's new address replaces the old one")
)

// selectSendConn selects the connection that carries outgoing messages.
func (l *Link) selectSendConn(now port.Instant) {
	conn := l.outbound.conn
	if conn == 0 && l.mayBorrow() && len(l.inbound) > 0 {
		conn = l.inbound[len(l.inbound)-1]
	}
	if l.sendConn == 0 {
		l.sendingSince = now
	}
	markBorrowed.HitIf(conn != 0 && conn != l.outbound.conn && conn != l.sendConn)
	l.sendConn = conn
}

// mayBorrow reports whether the peer is unreachable at all its addresses. An untried address keeps
// the current decision.
func (l *Link) mayBorrow() bool {
	for _, addr := range l.addresses {
		if !addr.lastFailure.allowsBorrowing() && (addr.lastFailure != 0 || !l.SendsOnInbound()) {
			return false
		}
	}
	return true
}

// dialNow makes the next dial due immediately.
func (l *Link) dialNow(now port.Instant) { l.nextDial = now }

// backOff delays the next dial, exponentially and with jitter.
func (l *Link) backOff(now port.Instant) {
	l.backoff = min(max(2*l.backoff, l.config.BackoffMin), l.config.BackoffMax)
	l.nextDial = now.Add(l.backoff/2 + time.Duration(l.config.Rand(int64(l.backoff/2)+1)))
}

// SendConn returns the connection that carries outgoing messages. If it is 0, messages are lost.
func (l *Link) SendConn() Conn { return l.sendConn }

// SendsOnInbound reports whether outgoing messages use an inbound connection.
func (l *Link) SendsOnInbound() bool { return l.sendConn != 0 && l.sendConn != l.outbound.conn }

// HasInbound reports whether there is an inbound connection.
func (l *Link) HasInbound() bool { return len(l.inbound) > 0 }

// SendsSince returns since when sending has been possible without interruption. ok is false if it
// is not possible now.
func (l *Link) SendsSince() (since port.Instant, ok bool) { return l.sendingSince, l.sendConn != 0 }

// HeardSince is like SendsSince, for receiving from the peer.
func (l *Link) HeardSince(now port.Instant) (since port.Instant, ok bool) {
	return l.receivingSince, len(l.inbound) > 0 || l.lastBorrowedAt != 0 && now.Sub(l.lastBorrowedAt) <= l.config.Silence
}

// ConnectedFor returns how long both directions have been connected without interruption, or 0 if
// they are not.
func (l *Link) ConnectedFor(now port.Instant) time.Duration {
	receivingSince, receiving := l.HeardSince(now)
	if l.sendConn == 0 || !receiving {
		return 0
	}
	return max(now.Sub(max(l.sendingSince, receivingSince)), 1)
}

// recordReceive sets receivingSince, unless the link is already receiving.
func (l *Link) recordReceive(now port.Instant) {
	if _, ok := l.HeardSince(now); !ok {
		l.receivingSince = now
	}
}
