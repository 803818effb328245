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

// borrows says that after this failure messages may go over the peer's own connection.
func (f Failure) borrows() bool { return f == NobodyListens || f == NoWay || f == SomebodyElse }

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

// theirsMost bounds the connections that a peer has dialled. One is the rule; there are two for the
// moment in which the peer moves from one to the other.
const theirsMost = 3

// Link is how a member reaches one peer.
type Link struct {
	config Config
	peer   port.MemberID
	places []place
	own    own
	theirs []theirs // the newest last

	// dialling says that an attempt is under way, at the address attempt.
	dialling bool
	attempt  string
	attempts int
	next     port.Instant // no attempt before
	backoff  time.Duration

	sends      Conn
	sendsSince port.Instant
	heardSince port.Instant
	lent       port.Instant // when the peer last sent something over own; 0: never
	presence   presence
}

// place is an address at which the peer is said to be.
type place struct {
	url    string
	failed Failure // how the last attempt ended; 0: it did not fail, or there was none
}

// own is the connection that the member has dialled.
type own struct {
	conn  Conn
	url   string
	since port.Instant
}

// theirs is a connection that the peer has dialled.
type theirs struct {
	conn    Conn
	carries bool // the peer takes messages on it
}

// New returns the link to a peer that is said to be at these addresses. It wants to dial at once.
func New(c Config, now port.Instant, peer port.MemberID, urls []string) *Link {
	l := &Link{config: c, peer: peer, next: now}
	l.SetURLs(now, urls)
	return l
}

// SetURLs says where the peer is from now on. Whatever stands goes on.
func (l *Link) SetURLs(now port.Instant, urls []string) {
	if len(urls) == 0 {
		urls = []string{""} // the attempt to dial it fails, and says so
	}
	places := make([]place, len(urls))
	for i, url := range urls {
		places[i] = place{url: url}
		if old := l.place(url); old != nil {
			places[i] = *old
		}
	}
	if slices.EqualFunc(places, l.places, func(a, b place) bool { return a.url == b.url }) {
		return
	}
	l.places, l.attempts = places, 0
	l.presence.refusals = 0 // they were of other addresses
	l.hurry(now)
	l.choose(now)
}

// URLs returns where the peer is said to be.
func (l *Link) URLs() (urls []string) {
	for _, p := range l.places {
		if p.url != "" {
			urls = append(urls, p.url)
		}
	}
	return urls
}

func (l *Link) place(url string) *place {
	for i := range l.places {
		if l.places[i].url == url {
			return &l.places[i]
		}
	}
	return nil
}

// Dial returns the address to dial now. The caller then reports how that ended, by Greeted or
// Failed. If ok is false there is nothing to dial now: ask again after wait, and after each other
// call. A wait of 0 is for ever.
func (l *Link) Dial(now port.Instant) (url string, wait time.Duration, ok bool) {
	switch {
	case l.dialling, l.own.conn != 0 && l.place(l.own.url) != nil:
		return "", 0, false
	case now < l.next:
		return "", l.next.Sub(now), false
	}
	l.dialling, l.attempt = true, l.places[l.attempts%len(l.places)].url
	l.attempts++
	return l.attempt, 0, true
}

// Greeted says that an attempt has brought the connection c, and which member has answered there.
// The caller closes the connection that is returned, if there is one. That may be c itself.
func (l *Link) Greeted(now port.Instant, c Conn, by port.MemberID) (superfluous Conn) {
	if by != l.peer {
		l.Failed(now, SomebodyElse)
		return c
	}
	l.dialling = false
	at := l.place(l.attempt)
	if at == nil && l.own.conn != 0 {
		l.next = now // the address is no longer named, and there is a connection already
		return c
	}
	if at != nil {
		at.failed = 0
	}
	superfluous = l.own.conn
	markMoved.HitIf(superfluous != 0)
	l.own = own{conn: c, url: l.attempt, since: now}
	l.presence = presence{met: true}
	l.choose(now)
	return superfluous
}

// Failed says that an attempt has brought no connection.
func (l *Link) Failed(now port.Instant, why Failure) {
	l.dialling = false
	if at := l.place(l.attempt); at != nil { // a former address tells nothing of the peer
		l.presence.attempted(now, why)
		at.failed = why
		l.pause(now)
	}
	l.choose(now)
}

// Accepted says that the peer has dialled, and has said who it is. carries: the peer takes messages
// on this connection. The caller closes the connection that is returned, if there is one.
func (l *Link) Accepted(now port.Instant, c Conn, carries bool) (superfluous Conn) {
	l.hear(now)
	l.theirs = append(l.theirs, theirs{c, carries})
	if i := len(l.theirs) - theirsMost - 1; i >= 0 {
		superfluous = l.theirs[i].conn
	}
	l.presence.met = true
	l.hurry(now) // a peer that dials can be dialled, as a rule
	l.choose(now)
	return superfluous
}

// Borrowed says that the peer has sent something over the connection that this member has dialled.
func (l *Link) Borrowed(now port.Instant) {
	l.hear(now)
	l.lent = now
}

// Ended says that a connection is no more: one side has closed it, or it was silent for too long.
func (l *Link) Ended(now port.Instant, c Conn) {
	if l.own.conn == c {
		if at := l.place(l.own.url); at != nil {
			at.failed = Cut
		}
		if now.Sub(l.own.since) >= l.config.BackoffMax {
			l.backoff = 0
		}
		l.own, l.lent = own{}, 0
		l.pause(now)
	}
	l.theirs = slices.DeleteFunc(l.theirs, func(t theirs) bool { return t.conn == c })
	if l.sends == c {
		l.sends = 0
	}
	if l.own.conn == 0 && len(l.theirs) == 0 {
		l.presence.alone(now, l.config.BackoffMax)
	}
	l.choose(now)
}

var (
	markBorrowed = mark.New("messages to a member begin to take the connection that it has dialled")
	markMoved    = mark.Rare("a member answers at a new address, and the connection to its former one ends")
)

// choose decides which connection messages go over.
func (l *Link) choose(now port.Instant) {
	sends := l.own.conn
	if sends == 0 && l.mayBorrow() {
		for _, t := range l.theirs {
			if t.carries {
				sends = t.conn
			}
		}
	}
	if l.sends == 0 {
		l.sendsSince = now
	}
	markBorrowed.HitIf(sends != 0 && sends != l.own.conn && sends != l.sends)
	l.sends = sends
}

// mayBorrow says that no address leads to the peer. Where one of them was not tried yet, things
// stay as they are.
func (l *Link) mayBorrow() bool {
	for _, p := range l.places {
		if !p.failed.borrows() && (p.failed != 0 || !l.Borrows()) {
			return false
		}
	}
	return true
}

// hurry has the next attempt begin at once.
func (l *Link) hurry(now port.Instant) { l.next = now }

// pause puts the next attempt off, for longer each time.
func (l *Link) pause(now port.Instant) {
	l.backoff = min(max(2*l.backoff, l.config.BackoffMin), l.config.BackoffMax)
	l.next = now.Add(l.backoff/2 + time.Duration(l.config.Draw(int64(l.backoff/2)+1)))
}

// Sends returns the connection that messages go over now. 0: there is none, and messages are lost.
func (l *Link) Sends() Conn { return l.sends }

// Borrows says that messages go over a connection that the peer has dialled.
func (l *Link) Borrows() bool { return l.sends != 0 && l.sends != l.own.conn }

// Calls says that there is a connection that the peer has dialled.
func (l *Link) Calls() bool { return len(l.theirs) > 0 }

// SendsSince returns since when messages can go to the peer without a break. ok is false if they
// can't now.
func (l *Link) SendsSince() (since port.Instant, ok bool) { return l.sendsSince, l.sends != 0 }

// HeardSince returns the same for messages that come from the peer.
func (l *Link) HeardSince(now port.Instant) (since port.Instant, ok bool) {
	return l.heardSince, len(l.theirs) > 0 || l.lent != 0 && now.Sub(l.lent) <= l.config.Silence
}

// ConnectedFor returns for how long messages could have gone both ways without a break; 0: they
// can't now.
func (l *Link) ConnectedFor(now port.Instant) time.Duration {
	in, hears := l.HeardSince(now)
	if l.sends == 0 || !hears {
		return 0
	}
	return max(now.Sub(max(l.sendsSince, in)), 1)
}

// hear notes that the peer can be heard.
func (l *Link) hear(now port.Instant) {
	if _, ok := l.HeardSince(now); !ok {
		l.heardSince = now
	}
}
