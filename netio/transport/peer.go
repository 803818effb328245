package transport

import (
	"context"
	"slices"
	"time"

	"github.com/detcd/detcd/internal/interleave/sync"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/frame"
	"github.com/detcd/detcd/node/wire/links"
)

// peer holds another member's send queues and connections, and the link that decides which
// connection to use and when to dial.
type peer struct {
	t          *Transport
	id         port.MemberID
	writerDone chan struct{} // closed when writeLoop returns
	// ctx is cancelled when the peer is removed, or the transport begins to close.
	ctx    context.Context
	cancel context.CancelFunc
	// linkChanged wakes dialLoop, and outChanged wakes writeLoop.
	linkChanged, outChanged chan struct{} // capacity 1
	stats                   stats

	mu   sync.Mutex
	link *links.Link
	// conns are the open connections, including redundant ones that are about to close.
	conns      []*connection
	lastConnID links.Conn
	// out is the connection for outgoing messages, or nil.
	out    *connection
	queues [numClasses]queue
	// sleeping is set while the writer waits on wake, or is about to.
	sleeping bool
	wake     chan struct{} // capacity 1
	// writeDirect writes to out without blocking, and is nil if that is impossible. It is used only
	// while the writer sleeps, so there is one writer at a time. unwritten is the rest of a partial
	// direct write.
	writeDirect func([]byte) (int, error)
	unwritten   []byte
	// scratch is the frame buffer for direct writes.
	scratch []byte
	arena   arena
	logged  logState
	// otherCluster has the URLs at which the last dial met a member of another cluster.
	otherCluster []string
}

func newPeer(t *Transport, q port.Peer) *peer {
	p := &peer{t: t, id: q.ID, writerDone: make(chan struct{}), linkChanged: make(chan struct{}, 1), outChanged: make(chan struct{}, 1), wake: make(chan struct{}, 1)}
	c := t.config
	p.link = links.New(links.Config{BackoffMin: c.BackoffMin, BackoffMax: c.BackoffMax, Silence: c.IdleTimeout, Rand: t.randN}, t.instant(), q.ID, slices.Clone(q.URLs))
	p.ctx, p.cancel = context.WithCancel(t.closing)
	return p
}

// send queues a message, or writes it at once if nothing else is being written.
func (p *peer) send(class port.Class, payload []byte) {
	p.mu.Lock()
	p.sendAndUnlock(class, payload)
}

// sendEncoded is send for a message that is built in the arena.
func (p *peer) sendEncoded(class port.Class, size int, encode func([]byte) []byte) {
	p.mu.Lock()
	p.sendAndUnlock(class, encode(p.arena.alloc(size)))
}

func (p *peer) sendAndUnlock(class port.Class, payload []byte) {
	if p.sendDirectly(class, payload) {
		p.arena.reset() // nothing is queued, and the writer has no frames
		p.mu.Unlock()
		return
	}
	dropped := p.queues[class].push(class, payload)
	wake := p.sleeping
	p.sleeping = false
	p.mu.Unlock()
	if dropped > 0 {
		p.stats.dropped.Add(uint64(dropped))
	}
	if wake {
		p.wake <- struct{}{}
	}
}

// nextFrames dequeues about size bytes of frames for c, urgent ones first. If there are none and
// maySleep is set, the next send wakes the writer or writes directly. current is false if c is no
// longer p.out. Then only partly sent messages yield frames.
func (p *peer) nextFrames(c *connection, frames []frame.Frame, size int, maySleep bool) (_ []frame.Frame, current bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.queues[port.Urgent].len()+p.queues[port.Normal].len()+p.queues[port.Bulk].len() == 0 {
		p.arena.reset() // the frames of the last call have been copied
	}
	current = p.out == c
	if !current && c.closed {
		return frames, false // partly sent messages restart on another connection
	}
	for class := range p.queues {
		q := &p.queues[class]
		for size > 0 && (current || q.offset > 0) {
			f, ok := q.nextFrame(port.Class(class), max(size, minBatchBytes))
			if !ok {
				break
			}
			frames = append(frames, f)
			size -= frame.HeaderBytes + len(f.Payload)
		}
	}
	p.sleeping = current && maySleep && len(frames) == 0
	return frames, current
}

// clearSleeping marks the writer as awake. If a sender has already done so, it consumes that
// sender's wakeup.
func (p *peer) clearSleeping() {
	p.mu.Lock()
	wasSleeping := p.sleeping
	p.sleeping = false
	p.mu.Unlock()
	if !wasSleeping {
		<-p.wake
	}
}

// setURLs updates the peer's URLs.
func (p *peer) setURLs(urls []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.link.SetURLs(p.t.instant(), slices.Clone(urls))
	p.syncWithLink(0)
}

// closeOutdatedConns closes the connections on which the peer cannot read the required format.
func (p *peer) closeOutdatedConns() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		if p.t.checkReadable(c.formats) != nil {
			_ = c.Close()
			if p.out == c {
				p.writeDirect = nil // later messages must not be written to it
			}
		}
	}
}

// stop stops the peer's goroutines, and closes its connections.
func (p *peer) stop() {
	p.cancel()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		_ = c.Close()
	}
}

// syncWithLink applies the link's decisions after any update to it. p.mu must be held.
func (p *peer) syncWithLink(redundant links.Conn) {
	var out links.Conn
	if p.out != nil {
		out = p.out.id
	}
	if sendConn := p.link.SendConn(); sendConn != out {
		if sendConn == 0 {
			p.stats.disconnects.Add(1)
		}
		p.out = p.findConn(sendConn)
		p.writeDirect = nil
		notify(p.outChanged)
	}
	if c := p.findConn(redundant); c != nil {
		c.redundant = true
		if !c.hasWriter {
			_ = c.Close()
		}
	}
	notify(p.linkChanged)
}

// findConn returns the connection with this id, or nil. p.mu must be held.
func (p *peer) findConn(id links.Conn) *connection {
	for _, c := range p.conns {
		if c.id == id {
			return c
		}
	}
	return nil
}

// notify signals a channel of capacity 1 without blocking.
func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// dialLoop dials whenever the link requests it, until the peer is stopped.
func (p *peer) dialLoop() {
	for p.ctx.Err() == nil {
		p.mu.Lock()
		url, wait, ok := p.link.Dial(p.t.instant())
		p.mu.Unlock()
		if ok {
			p.dialOnce(url)
			continue
		}
		var due <-chan time.Time
		if wait > 0 {
			due = time.After(wait)
		}
		select {
		case <-due:
		case <-p.linkChanged:
		case <-p.ctx.Done():
		}
	}
}

// dialOnce dials, and reports the outcome to the link.
func (p *peer) dialOnce(url string) {
	conn, g, err := p.dial(url)
	p.noteCluster(url, g.Cluster)
	if err == nil {
		c := newConnection(conn, g)
		c.url = url
		register := func() links.Conn { return p.link.PeerConnected(p.t.instant(), c.id, g.From) }
		err = p.addConn(c, register)
		if err == nil {
			p.t.workers.Go(func() { p.readLoop(c) })
			return
		}
		_ = conn.Close()
	}
	p.mu.Lock()
	p.link.Failed(p.t.instant(), classifyDialError(err))
	p.syncWithLink(0)
	if p.out == nil { // do not deliver stale messages after a reconnect
		for i := range p.queues {
			p.stats.dropped.Add(uint64(p.queues[i].dropAll()))
		}
	}
	event := p.dialFailedEvent(url, err)
	p.mu.Unlock()
	p.stats.dialFailures.Add(1)
	p.emit(event)
}

// noteCluster records the cluster that responded to a dial, or 0 for none.
func (p *peer) noteCluster(url string, cluster uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.otherCluster = slices.DeleteFunc(p.otherCluster, func(u string) bool { return u == url })
	if cluster != 0 && cluster != p.t.self.Cluster {
		p.otherCluster = append(p.otherCluster, url)
	}
}

// addConn adds c to the peer's connections. register reports it to the link.
func (p *peer) addConn(c *connection, register func() (redundant links.Conn)) error {
	p.mu.Lock()
	if err := p.ctx.Err(); err != nil { // stop would not see c
		p.mu.Unlock()
		return err
	}
	// SetFormats may have run since the handshake, when closeOutdatedConns could not see c.
	if err := p.t.checkReadable(c.formats); err != nil {
		p.mu.Unlock()
		return err
	}
	p.lastConnID++
	c.id = p.lastConnID
	p.conns = append(p.conns, c)
	redundant := register()
	p.syncWithLink(redundant)
	event := p.connectedEvent(c)
	p.mu.Unlock()
	p.emit(event)
	return nil
}

// closeConn closes c, and reports that to the link. Only the first call's cause is logged.
func (p *peer) closeConn(c *connection, cause error) {
	_ = c.Close()
	p.mu.Lock()
	if c.closed {
		p.mu.Unlock()
		return
	}
	c.closed = true
	p.conns = slices.DeleteFunc(p.conns, func(o *connection) bool { return o == c })
	p.link.Closed(p.t.instant(), c.id)
	p.syncWithLink(0)
	noInbound := !p.link.HasInbound()
	event := p.disconnectedEvent(c, cause)
	p.mu.Unlock()
	if noInbound && c.url == "" {
		p.t.removeUnlistedPeer(p)
	}
	p.emit(event)
}
