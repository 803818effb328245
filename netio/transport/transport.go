package transport

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"time"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/interleave/sync"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/links"
	"github.com/detcd/detcd/statemachine/format"
)

// Config configures a Transport. Fields with a default in brackets may be zero.
type Config struct {
	// Self and Cluster identify this member in handshakes.
	Self    port.MemberID
	Cluster uint64
	// Listeners accept peer connections (see Listen). The transport closes them.
	Listeners []net.Listener
	// URLs are this member's advertised peer URLs, for peers that do not know it yet.
	URLs []string
	// MemberListRequest returns the member list for FetchMemberList. It may be nil, or return
	// nothing.
	MemberListRequest func() []byte
	// HTTPHandler serves HTTP requests on the listeners. If it is nil, such connections are closed.
	HTTPHandler http.Handler
	// Replace handles a request from RequestReplacement, and returns the response. If it is nil,
	// replacement is unsupported.
	Replace func(ctx context.Context, old port.MemberID, payload []byte) []byte
	// LocalAddr is the source address for dials. If it is nil, the system chooses one.
	LocalAddr net.IP
	// TLS is required for dialing https and unixs URLs.
	TLS *tls.Credentials
	// Deliver receives incoming messages, and owns the payload. It may block to apply backpressure,
	// but must return once the member has stopped.
	Deliver func(from port.MemberID, payload []byte)
	// PeerConnected, unless nil, receives a peer's format versions at each handshake, before any
	// message of that connection. It must not call the transport.
	PeerConnected func(from port.MemberID, f port.Formats)
	// Gone, unless nil, is called when a peer's process has exited (see links.Link.Gone). It must
	// not call the transport.
	Gone func(peer port.MemberID)
	// Logger is required.
	Logger port.Logger
	// Refused, unless nil, is called each time that a peer rejects this member.
	Refused func(by port.MemberID, cause links.Verdict)
	// Dialed, unless nil, receives the handshake of each member that dials, accepted or not.
	Dialed func(links.Handshake)
	// ObserveRoundTrip, unless nil, receives each ping's round-trip time.
	ObserveRoundTrip func(peer port.MemberID, rtt time.Duration)

	// MaxPendingConns limits the pending TLS handshakes and, separately, the pending peer
	// handshakes [128]. Further connections evict the longest silent ones.
	MaxPendingConns int

	// ElectionTimeout is the member's. Operators raise it on high-latency networks, so the default
	// timeouts grow with it (see DialTimeoutFor).
	ElectionTimeout time.Duration
	// PingInterval is the time between pings on a connection [500 ms]. A connection is closed after
	// IdleTimeout without a pong or, if it is inbound, without any frame. WriteTimeout bounds one
	// write. [Both: DialTimeoutFor, at least 5 s.] DialTimeout bounds a dial and its handshake
	// together [DialTimeoutFor].
	PingInterval, IdleTimeout, WriteTimeout, DialTimeout time.Duration
	// FlushTimeout bounds how long Close waits to send queued messages [250 ms].
	FlushTimeout time.Duration
	// BackoffMin and BackoffMax bound the delay between dials [10 ms, links.RedialPeriod].
	BackoffMin, BackoffMax time.Duration
}

// defaultMaxPendingConns is the default of Config.MaxPendingConns.
const defaultMaxPendingConns = 128

// DialTimeoutFor returns the timeout for a dial and its handshake, which take four round trips with
// TLS. It is the election timeout plus a second, as in etcd, and at least 2 s.
func DialTimeoutFor(electionTimeout time.Duration) time.Duration {
	return time.Second + max(electionTimeout, time.Second)
}

func (c Config) withDefaults() Config {
	dial := DialTimeoutFor(c.ElectionTimeout)
	if c.MaxPendingConns == 0 {
		c.MaxPendingConns = defaultMaxPendingConns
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

// Transport is a member's peer network.
type Transport struct {
	config    Config
	self      links.Self
	startedAt time.Time
	rejected  rejectionSet
	// closing is cancelled when Close begins, which stops dials and idle goroutines.
	closing    context.Context
	beginClose context.CancelFunc
	workers    sync.WaitGroup // goroutines of peers and connections
	// These hold the inbound connections in each handshake stage.
	tlsHandshakes, peerHandshakes pendingConns
	logLimiter                    *logging.RateLimiter
	tlsRejections                 *tls.Rejections

	// dial connects to a peer URL. newDirectWriter returns a non-blocking write function, or nil.
	// Tests replace both.
	dial            func(ctx context.Context, url string) (net.Conn, error)
	newDirectWriter func(net.Conn) func([]byte) (int, error)
	// randN returns a random number in [0, n).
	randN func(n int64) int64

	formats atomic.Pointer[port.Formats]

	mu     sync.RWMutex
	known  *links.Peers
	peers  map[port.MemberID]*peer // one for each peer in known
	closed bool
}

var _ port.Network = (*Transport)(nil)

// logInterval rate-limits the log lines that any dialer can trigger.
const logInterval = 5 * time.Second

// New returns a listening transport, which rejects all members until SetPeers is called.
func New(c Config) *Transport {
	t := &Transport{
		config:          c.withDefaults(),
		startedAt:       time.Now(),
		logLimiter:      logging.NewRateLimiter(logInterval),
		tlsRejections:   tls.NewRejections(c.Logger, "peer"),
		peers:           map[port.MemberID]*peer{},
		dial:            func(ctx context.Context, url string) (net.Conn, error) { return dialFrom(ctx, c.LocalAddr, url, c.TLS) },
		newDirectWriter: directWriter,
		randN:           rand.Int64N,
	}
	t.self = links.Self{ID: c.Self, Cluster: c.Cluster, ServesMemberList: c.MemberListRequest != nil, ServesReplacement: c.Replace != nil}
	t.known = links.NewPeers(t.self)
	for _, l := range []*pendingConns{&t.tlsHandshakes, &t.peerHandshakes} {
		l.pending.Size = t.config.MaxPendingConns
		l.now = t.instant
		l.onEvict = t.logEviction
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

// SendEncoded implements port.Network.
func (t *Transport) SendEncoded(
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

// addPeer registers a peer, and starts its goroutines, after which p.link needs p.mu. t.mu must be
// held.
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
	t.formats.Store(&f) // first, so that new connections see it
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, p := range t.peers {
		p.closeOutdatedConns()
	}
}

// checkReadable returns an error unless a peer with these format versions can read all that this
// member may send.
func (t *Transport) checkReadable(peerFormats format.Range) error {
	return links.Readable(*t.formats.Load(), peerFormats)
}

// notifyFormats passes a peer's format versions to Config.PeerConnected.
func (t *Transport) notifyFormats(g links.Handshake) {
	if t.config.PeerConnected != nil {
		t.config.PeerConnected(g.From, g.Formats)
	}
}

func (t *Transport) peer(id port.MemberID) *peer {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.peers[id]
}

// checkHandshake returns the verdict on a handshake, its sender or nil, and whether to pass the
// sender's format versions to Config.PeerConnected.
func (t *Transport) checkHandshake(g links.Handshake) (v links.Verdict, from *peer, shouldNotify bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	v = t.known.CheckHandshake(g, *t.formats.Load())
	return v, t.peers[g.From], t.known.ShouldNotify(v)
}

// Close sends the queued messages of connected peers, until FlushTimeout passes or ctx ends, and
// then closes all connections. When it returns, all goroutines have exited, and Deliver is no
// longer called.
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

// handshakeFor encodes this member's handshake message for a peer.
func (t *Transport) handshakeFor(to port.MemberID, v links.Verdict) []byte {
	return encodeHandshake(t.self.NewHandshake(to, v, *t.formats.Load()))
}

// now returns the nanoseconds since the transport started, as pings carry them.
func (t *Transport) now() int64 { return int64(time.Since(t.startedAt)) }

// instant returns now as a port.Instant.
func (t *Transport) instant() port.Instant { return port.Instant(t.now()) }

func (t *Transport) log(level port.Level, msg string, kv ...any) {
	t.config.Logger.Log(level, msg, kv...)
}
