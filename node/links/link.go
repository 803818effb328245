package links

import (
	"slices"
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/port"
)

// Conn names a connection between the member and its peer. The network gives each one a number of
// its own. 0 is none.
type Conn uint64

// Failure says why an attempt to dial has brought no connection.
type Failure uint8

// Failures. After one of the first three, the member may borrow the connection that the peer has
// dialled.
const (
	NobodyListens Failure = iota + 1 // a machine has answered that nobody listens at the address
	NoWay                            // there is no way there: an unknown name, no route, no answer, a certificate that one side does not take
	SomebodyElse                     // whoever answers there is not the peer
	Cut                              // a connection was made, and then it was silent, or it ended
	TurnedAway                       // the peer has answered that it does not want this member
)

// allowsBorrowing says that after this failure messages may go over the peer's own connection.
func (f Failure) allowsBorrowing() bool { return f == NobodyListens || f == NoWay || f == SomebodyElse }

// RedialPeriod is the usual Config.BackoffMax: the longest pause between two attempts to dial.
const RedialPeriod = 500 * time.Millisecond

// Config is what all links of a member share.
type Config struct {
	// BackoffMin and BackoffMax bound the pause between two attempts to dial.
	BackoffMin, BackoffMax time.Duration
	// Silence is how long a connection may be silent. The network ends one that is silent for
	// longer.
	Silence time.Duration
	// Draw returns a number from 0 to n-1 by chance. Without it two members that lost each other
	// would dial at the same moments for ever.
	Draw func(n int64) int64
}

// maxInboundConns bounds the connections that a peer has dialled. One is the rule; there are two for the
// moment in which the peer moves from one to the other.
const maxInboundConns = 3

// Link is how a member reaches one peer.
type Link struct {
	config    Config
	peer      port.MemberID
	addresses []address
	outbound  outboundConn
	inbound   []inboundConn // the newest last

	// dialling says that an attempt is under way, at the address attempt.
	dialling bool
	dialURL  string
	attempts int
	nextDial port.Instant // no attempt before
	backoff  time.Duration

	sendConn       Conn
	sendingSince   port.Instant
	receivingSince port.Instant
	lastBorrowedAt port.Instant // when the peer last sent something over own; 0: never
	liveness       liveness
}

// address is an address at which the peer is said to be.
type address struct {
	url         string
	lastFailure Failure // how the last attempt ended; 0: it did not fail, or there was none
}

// outboundConn is the connection that the member has dialled.
type outboundConn struct {
	conn  Conn
	url   string
	since port.Instant
}

// inboundConn is a connection that the peer has dialled.
type inboundConn struct {
	conn   Conn
	duplex bool // the peer takes messages on it
}

// New returns the link to a peer that is said to be at these addresses. It wants to dial at once.
func New(c Config, now port.Instant, peer port.MemberID, urls []string) *Link {
	l := &Link{config: c, peer: peer, nextDial: now}
	l.SetURLs(now, urls)
	return l
}

// SetURLs says where the peer is from now on. Whatever stands goes on.
func (l *Link) SetURLs(now port.Instant, urls []string) {
	if len(urls) == 0 {
		urls = []string{""} // the attempt to dial it fails, and says so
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
	l.addresses, l.attempts = addresses, 0
	l.liveness.refusals = 0 // they were of other addresses
	l.dialNow(now)
	l.selectSendConn(now)
}

// URLs returns where the peer is said to be.
func (l *Link) URLs() (urls []string) {
	for _, p := range l.addresses {
		if p.url != "" {
			urls = append(urls, p.url)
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

// Dial returns the address to dial now. The caller then reports how that ended, by Greeted or
// Failed. If ok is false there is nothing to dial now: ask again after wait, and after each other
// call. A wait of 0 is for ever.
func (l *Link) Dial(now port.Instant) (url string, wait time.Duration, ok bool) {
	switch {
	case l.dialling, l.outbound.conn != 0 && l.findAddress(l.outbound.url) != nil:
		return "", 0, false
	case now < l.nextDial:
		return "", l.nextDial.Sub(now), false
	}
	l.dialling, l.dialURL = true, l.addresses[l.attempts%len(l.addresses)].url
	l.attempts++
	return l.dialURL, 0, true
}

// Greeted says that an attempt has brought the connection c, and which member has answered there.
// The caller closes the connection that is returned, if there is one. That may be c itself.
func (l *Link) Greeted(now port.Instant, c Conn, responder port.MemberID) (redundant Conn) {
	if responder != l.peer {
		l.Failed(now, SomebodyElse)
		return c
	}
	l.dialling = false
	addr := l.findAddress(l.dialURL)
	if addr == nil && l.outbound.conn != 0 {
		l.nextDial = now // the address is no longer named, and there is a connection already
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

// Failed says that an attempt has brought no connection.
func (l *Link) Failed(now port.Instant, reason Failure) {
	l.dialling = false
	if addr := l.findAddress(l.dialURL); addr != nil { // a former address tells nothing of the peer
		l.liveness.recordFailure(now, reason)
		addr.lastFailure = reason
		l.backOff(now)
	}
	l.selectSendConn(now)
}

// Accepted says that the peer has dialled, and has said who it is. carries: the peer takes messages
// on this connection. The caller closes the connection that is returned, if there is one.
func (l *Link) Accepted(now port.Instant, c Conn, duplex bool) (redundant Conn) {
	l.recordReceive(now)
	l.inbound = append(l.inbound, inboundConn{c, duplex})
	if i := len(l.inbound) - maxInboundConns - 1; i >= 0 {
		redundant = l.inbound[i].conn
	}
	l.liveness.wasConnected = true
	l.dialNow(now) // a peer that dials can be dialled, as a rule
	l.selectSendConn(now)
	return redundant
}

// Borrowed says that the peer has sent something over the connection that this member has dialled.
func (l *Link) Borrowed(now port.Instant) {
	l.recordReceive(now)
	l.lastBorrowedAt = now
}

// Ended says that a connection is no more: one side has closed it, or it was silent for too long.
func (l *Link) Ended(now port.Instant, c Conn) {
	if l.outbound.conn == c {
		if addr := l.findAddress(l.outbound.url); addr != nil {
			addr.lastFailure = Cut
		}
		if now.Sub(l.outbound.since) >= l.config.BackoffMax {
			l.backoff = 0
		}
		l.outbound, l.lastBorrowedAt = outboundConn{}, 0
		l.backOff(now)
	}
	l.inbound = slices.DeleteFunc(l.inbound, func(t inboundConn) bool { return t.conn == c })
	if l.sendConn == c {
		l.sendConn = 0
	}
	if l.outbound.conn == 0 && len(l.inbound) == 0 {
		l.liveness.recordDisconnect(now, l.config.BackoffMax)
	}
	l.selectSendConn(now)
}

var (
	markBorrowed       = mark.New("messages to a member begin to take the connection that it has dialled")
	markAddressChanged = mark.Rare("a member answers at a new address, and the connection to its former one ends")
)

// selectSendConn decides which connection messages go over.
func (l *Link) selectSendConn(now port.Instant) {
	conn := l.outbound.conn
	if conn == 0 && l.mayBorrow() {
		for _, t := range l.inbound {
			if t.duplex {
				conn = t.conn
			}
		}
	}
	if l.sendConn == 0 {
		l.sendingSince = now
	}
	markBorrowed.HitIf(conn != 0 && conn != l.outbound.conn && conn != l.sendConn)
	l.sendConn = conn
}

// mayBorrow says that no address leads to the peer. Where one of them was not tried yet, things
// stay as they are.
func (l *Link) mayBorrow() bool {
	for _, p := range l.addresses {
		if !p.lastFailure.allowsBorrowing() && (p.lastFailure != 0 || !l.Borrows()) {
			return false
		}
	}
	return true
}

// dialNow has the next attempt begin at once.
func (l *Link) dialNow(now port.Instant) { l.nextDial = now }

// backOff puts the next attempt off, for longer each time.
func (l *Link) backOff(now port.Instant) {
	l.backoff = min(max(2*l.backoff, l.config.BackoffMin), l.config.BackoffMax)
	l.nextDial = now.Add(l.backoff/2 + time.Duration(l.config.Draw(int64(l.backoff/2)+1)))
}

// Sends returns the connection that messages go over now. 0: there is none, and messages are lost.
func (l *Link) Sends() Conn { return l.sendConn }

// Borrows says that messages go over a connection that the peer has dialled.
func (l *Link) Borrows() bool { return l.sendConn != 0 && l.sendConn != l.outbound.conn }

// Calls says that there is a connection that the peer has dialled.
func (l *Link) Calls() bool { return len(l.inbound) > 0 }

// SendsSince returns since when messages can go to the peer without a break. ok is false if they
// can't now.
func (l *Link) SendsSince() (since port.Instant, ok bool) { return l.sendingSince, l.sendConn != 0 }

// HeardSince returns the same for messages that come from the peer.
func (l *Link) HeardSince(now port.Instant) (since port.Instant, ok bool) {
	return l.receivingSince, len(l.inbound) > 0 || l.lastBorrowedAt != 0 && now.Sub(l.lastBorrowedAt) <= l.config.Silence
}

// ConnectedFor returns for how long messages could have gone both ways without a break; 0: they
// can't now.
func (l *Link) ConnectedFor(now port.Instant) time.Duration {
	receivingSince, receiving := l.HeardSince(now)
	if l.sendConn == 0 || !receiving {
		return 0
	}
	return max(now.Sub(max(l.sendingSince, receivingSince)), 1)
}

// recordReceive notes that the peer can be heard.
func (l *Link) recordReceive(now port.Instant) {
	if _, ok := l.HeardSince(now); !ok {
		l.receivingSince = now
	}
}
