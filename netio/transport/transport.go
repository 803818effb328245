package transport

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"time"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/interleave/sync"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/node/links"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

// Config of a transport. Fields with a default in brackets may be zero.
type Config struct {
	// Self and Cluster are what this member says in greetings.
	Self    port.MemberID
	Cluster uint64
	// Listeners are where other members reach this one (see Listen). The transport closes them.
	Listeners []net.Listener
	// URLs are where this member can be reached, for those who do not know it yet.
	URLs []string
	// AboutUs returns what somebody is told who asks who the members are (see Inquire). Nil, or no text: nothing.
	AboutUs func() []byte
	// Pages answers whoever speaks HTTP to a listener. Nil: such a connection is closed.
	Pages http.Handler
	// Replace has a new member take the place of one that asks for it with a card (see AskToBeReplaced), and returns the answer. Nil: nobody is replaced.
	Replace func(ctx context.Context, old port.MemberID, payload []byte) []byte
	// LocalAddr is the address of this machine that other members are dialled from. Nil: the system chooses.
	LocalAddr net.IP
	// TLS is for dialling https and unixs URLs. Nil: such URLs can't be dialled.
	TLS *tls.Credentials
	// Deliver takes the messages that arrive; the payload is the receiver's. It may block to slow the sender down, but must
	// return once the member has ended.
	Deliver func(from port.MemberID, payload []byte)
	// Greeted is told what a peer says of format versions, each time that it greets: before anything of that connection is delivered. Nil: nobody is. It
	// must not call the transport.
	Greeted func(from port.MemberID, f port.Formats)
	// Gone is told that a peer's process has ended (see presence). Nil: nobody is. It must not call the transport.
	Gone func(peer port.MemberID)
	// Logger takes log lines; required.
	Logger port.Logger
	// Refused is told when another member refuses this one, each time that happens. Nil: nobody is.
	Refused func(by port.MemberID, cause links.Verdict)
	// ObserveRoundTrip is told of each ping's round trip. Nil: nobody is.
	ObserveRoundTrip func(peer port.MemberID, rtt time.Duration)

	// Newcomers is how many connections may be in their TLS handshake at a time. As many others may be open that have not said who they are [128].
	// When more come, those who have been silent for the longest make way.
	Newcomers int

	// ElectionTimeout is the member's. Operators raise it where members are far apart, so the
	// defaults of all waits for a peer grow with it (see DialTimeoutFor).
	ElectionTimeout time.Duration
	// PingInterval is the time between two pings on a connection [500 ms]. A connection ends after
	// IdleTimeout without an answer, or, if the peer has dialled it, without any frame. WriteTimeout
	// bounds one write. [Both: DialTimeoutFor, at least 5 s.] DialTimeout bounds dialling and greeting
	// together [DialTimeoutFor].
	PingInterval, IdleTimeout, WriteTimeout, DialTimeout time.Duration
	// FlushTimeout bounds how long Close waits for peers that do not take what is queued for them [250 ms].
	FlushTimeout time.Duration
	// BackoffMin and BackoffMax bound the pause between two attempts to dial [10 ms,
	// links.RedialPeriod].
	BackoffMin, BackoffMax time.Duration
}

// defaultMaxPendingConns is the default of Config.Newcomers.
const defaultMaxPendingConns = 128

// DialTimeoutFor is how long a member waits for a connection and the greeting: an election timeout
// and a second, as etcd does, and at least 2 s. With TLS that takes four round trips.
func DialTimeoutFor(electionTimeout time.Duration) time.Duration {
	return time.Second + max(electionTimeout, time.Second)
}

func (c Config) withDefaults() Config {
	dial := DialTimeoutFor(c.ElectionTimeout)
	if c.Newcomers == 0 {
		c.Newcomers = defaultMaxPendingConns
	}
	for _, d := range []struct {
		value *time.Duration
		def   time.Duration
	}{
		{&c.PingInterval, 500 * time.Millisecond},
		{&c.IdleTimeout, max(dial, 5*time.Second)},
		{&c.WriteTimeout, max(dial, 5*time.Second)},
		{&c.DialTimeout, dial},
		{&c.FlushTimeout, 250 * time.Millisecond},
		{&c.BackoffMin, 10 * time.Millisecond},
		{&c.BackoffMax, links.RedialPeriod},
	} {
		if *d.value == 0 {
			*d.value = d.def
		}
	}
	return c
}

// Transport is a member's network.
type Transport struct {
	config    Config
	self      links.Self
	startedAt time.Time
	rejected  rejectionSet
	// closing ends when Close begins. Whoever dials, or waits for something to do, then stops.
	closing    context.Context
	beginClose context.CancelFunc
	workers    sync.WaitGroup // goroutines of peers and connections
	// tlsHandshakes holds the connections that are in their TLS handshake, greeters those that have not said yet who they are.
	tlsHandshakes, peerHandshakes pendingConns
	logLimiter                    *logging.Rarely
	tlsRejections                 *tls.Rejections

	// dial connects to a peer URL. direct returns how to write to a connection without waiting, or nil. Tests have connections of their own.
	dial            func(ctx context.Context, url string) (net.Conn, error)
	newDirectWriter func(net.Conn) func([]byte) (int, error)
	// randN returns a number from 0 to n-1 by chance.
	randN func(n int64) int64

	formats atomic.Pointer[port.Formats]

	mu     sync.RWMutex
	known  *links.Peers
	peers  map[port.MemberID]*peer // those that are known
	closed bool
}

var _ port.Network = (*Transport)(nil)

// logInterval is the least time between two log lines that anybody who can dial this member can cause.
const logInterval = 5 * time.Second

// New returns a transport that listens, and knows no peer yet: until SetPeers it refuses all.
func New(c Config) *Transport {
	t := &Transport{
		config:          c.withDefaults(),
		startedAt:       time.Now(),
		logLimiter:      logging.NewRarely(logInterval),
		tlsRejections:   tls.NewRejections(c.Logger, "peer"),
		peers:           map[port.MemberID]*peer{},
		dial:            func(ctx context.Context, url string) (net.Conn, error) { return dialFrom(ctx, c.LocalAddr, url, c.TLS) },
		newDirectWriter: directWriter,
		randN:           rand.Int64N,
	}
	t.self = links.Self{ID: c.Self, Cluster: c.Cluster, Tells: c.AboutUs != nil, Replaces: c.Replace != nil}
	t.known = links.NewPeers(t.self)
	for _, l := range []*pendingConns{&t.tlsHandshakes, &t.peerHandshakes} {
		l.lobby.Size, l.now, l.onEvict = t.config.Newcomers, t.instant, t.logEviction
	}
	t.rejected.init()
	t.formats.Store(&port.Formats{})
	t.closing, t.beginClose = context.WithCancel(context.Background())
	for _, l := range t.config.Listeners {
		t.workers.Go(func() { t.accept(l) })
	}
	return t
}

// Send implements port.Network.
func (t *Transport) Send(to port.MemberID, class port.Class, payload []byte) {
	if p := t.recipient(to); p != nil {
		p.send(class, payload)
	}
}

// EncodeAndSend is port.EncodingNetwork.SendEncoded. It has another name, so that a type that embeds
// the transport and overrides Send still sees all messages.
func (t *Transport) EncodeAndSend(
	to port.MemberID, class port.Class, size int, encode func([]byte) []byte,
) {
	if p := t.recipient(to); p != nil {
		p.sendEncoded(class, size, encode)
	}
}

// recipient returns the peer with this id, or nil if it is unknown or the transport is closed.
func (t *Transport) recipient(id port.MemberID) *peer {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.closed {
		return nil
	}
	return t.peers[id]
}

// SetPeers implements port.Network.
func (t *Transport) SetPeers(peers []port.Peer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return
	}
	dropped, current := t.known.Set(peers)
	for _, id := range dropped {
		t.peers[id].stop()
		delete(t.peers, id)
	}
	for _, q := range current {
		if p := t.peers[q.ID]; p != nil {
			p.setURLs(q.URLs)
			continue
		}
		t.addPeer(newPeer(t, q))
	}
}

// addPeer begins to keep up with a peer. The caller has locked t.mu. It starts the peer's goroutines,
// so from here on p.link needs p.mu.
func (t *Transport) addPeer(p *peer) {
	t.peers[p.id] = p
	t.workers.Go(p.writeLoop)
	t.workers.Go(p.dialLoop)
}

// ConnectedFor implements port.Network.
func (t *Transport) ConnectedFor(member port.MemberID) time.Duration {
	p := t.peer(member)
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.link.ConnectedFor(t.instant())
}

// SetFormats implements port.Network.
func (t *Transport) SetFormats(f port.Formats) {
	t.formats.Store(&f) // first: whoever connects from now on looks at it
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, p := range t.peers {
		p.closeOutdatedConns()
	}
}

// checkReadable says whether who reads these format versions can read all that this member may send; an error says what is missing.
func (t *Transport) checkReadable(reads format.Range) error {
	return links.Readable(*t.formats.Load(), reads)
}

// notifyFormats hands on what a peer says of format versions.
func (t *Transport) notifyFormats(g links.Greeting) {
	if t.config.Greeted != nil {
		t.config.Greeted(g.From, g.Formats)
	}
}

func (t *Transport) peer(id port.MemberID) *peer {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.peers[id]
}

// checkHandshake returns the verdict on a greeting, its sender or nil, and whether the member
// is told of it.
func (t *Transport) checkHandshake(g links.Greeting) (v links.Verdict, from *peer, report bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	v = t.known.Judge(g, *t.formats.Load())
	return v, t.peers[g.From], t.known.Reports(v)
}

// Close ends all connections. Before that it sends what is queued for connected peers, unless FlushTimeout passes or ctx ends first. When it
// returns, all goroutines have ended, and Deliver is not called any more.
func (t *Transport) Close(ctx context.Context) error {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		return nil
	}
	t.closed = true
	t.beginClose()
	var errs []error
	for _, l := range t.config.Listeners {
		if err := l.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	peers := make([]*peer, 0, len(t.peers))
	for _, p := range t.peers {
		peers = append(peers, p)
	}
	t.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, t.config.FlushTimeout)
	defer cancel()
	for _, p := range peers {
		select {
		case <-p.writerDone:
		case <-ctx.Done():
		}
	}
	for _, p := range peers {
		p.stop()
	}
	t.workers.Wait()
	return errors.Join(errs...)
}

// handshakeFor is what this member says to another.
func (t *Transport) handshakeFor(to port.MemberID, v links.Verdict) []byte {
	return encodeHandshake(t.self.Greet(to, v, *t.formats.Load()))
}

// now is the time since the transport began, in nanoseconds, as pings carry it.
func (t *Transport) now() int64 { return int64(time.Since(t.startedAt)) }

// instant is the same for links.
func (t *Transport) instant() port.Instant { return port.Instant(t.now()) }

func (t *Transport) log(level port.Level, msg string, kv ...any) {
	t.config.Logger.Log(level, msg, kv...)
}
