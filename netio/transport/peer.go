package transport

import (
	"context"
	"slices"
	"time"

	"github.com/detcd/detcd/interleave/sync"
	"github.com/detcd/detcd/node/frame"
	"github.com/detcd/detcd/node/links"
	"github.com/detcd/detcd/node/port"
)

// peer is another member: what waits for it, the connections with it, and the link that decides
// which of them is used, and when to dial.
type peer struct {
	t     *Transport
	id    port.MemberID
	ended chan struct{} // closed when run is over
	// wanted ends when the peer is removed or the transport's Close begins.
	wanted context.Context
	unwant context.CancelFunc
	// kick has keep ask the link again, and turned has run look at out again.
	kick, turned chan struct{} // capacity 1
	stats        stats

	mu   sync.Mutex
	link *links.Link
	// standing are the connections that the link knows of, and those that it has given up and that
	// are about to end. numbered is how many there ever were.
	standing []*connection
	numbered links.Conn
	// out is the one that messages go over, nil for none.
	out    *connection
	queues [classes]queue
	// sleeping says that the writer waits on wake, or will do so in a moment.
	sleeping bool
	wake     chan struct{} // capacity 1
	// direct writes to out without waiting. It is nil if there is no connection, or none that can do that. It is used only while the
	// writer sleeps, so there is one writer at a time. rest is what a direct write has left for the writer.
	direct func([]byte) (int, error)
	rest   []byte
	// scratch is where direct writes put their frame together.
	scratch []byte
	arena   arena
	reports reports
}

func newPeer(t *Transport, q port.Peer) *peer {
	p := &peer{t: t, id: q.ID, ended: make(chan struct{}), kick: make(chan struct{}, 1), turned: make(chan struct{}, 1), wake: make(chan struct{}, 1)}
	c := t.config
	p.link = links.New(links.Config{BackoffMin: c.BackoffMin, BackoffMax: c.BackoffMax, Silence: c.IdleTimeout, Draw: t.draw}, t.instant(), q.ID, slices.Clone(q.URLs))
	p.wanted, p.unwant = context.WithCancel(t.closing)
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
	p.sendAndUnlock(class, encode(p.arena.take(size)))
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

// cut takes frames of about size bytes off the queues for the connection c, urgent ones first. If
// there are none and the writer may sleep, the next send wakes it or writes in its place. stay is
// false if c has been given up. Then there are frames only of messages that have begun on it.
func (p *peer) cut(c *connection, frames []frame.Frame, size int, maySleep bool) (_ []frame.Frame, stay bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.queues[port.Urgent].len()+p.queues[port.Normal].len()+p.queues[port.Bulk].len() == 0 {
		p.arena.reset() // the frames of the last call have been copied
	}
	stay = p.out == c
	if !stay && c.over {
		return frames, false // they begin anew on another connection
	}
	for class := range p.queues {
		q := &p.queues[class]
		for size > 0 && (stay || q.offset > 0) {
			f, ok := q.cut(port.Class(class))
			if !ok {
				break
			}
			frames = append(frames, f)
			size -= frame.HeaderBytes + len(f.Payload)
		}
	}
	p.sleeping = stay && maySleep && len(frames) == 0
	return frames, stay
}

// awake says that the writer sleeps no more. If somebody has just woken it, awake takes that wake-up from the channel.
func (p *peer) awake() {
	p.mu.Lock()
	slept := p.sleeping
	p.sleeping = false
	p.mu.Unlock()
	if !slept {
		<-p.wake
	}
}

// redirect changes where the peer is said to be.
func (p *peer) redirect(urls []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.link.SetURLs(p.t.instant(), slices.Clone(urls))
	p.follow(0)
}

// outdate ends the connections whose other ends do not read what this member needs.
func (p *peer) outdate() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.standing {
		if p.t.readable(c.reads) != nil {
			_ = c.Close()
			if p.out == c {
				p.direct = nil // nothing that is sent from now on goes there
			}
		}
	}
}

// remove ends the peer and its connections.
func (p *peer) remove() {
	p.unwant()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.standing {
		_ = c.Close()
	}
}

// follow does what the link has decided, after anything that it was told. p.mu is held.
func (p *peer) follow(superfluous links.Conn) {
	var out links.Conn
	if p.out != nil {
		out = p.out.number
	}
	if sends := p.link.Sends(); sends != out {
		if sends == 0 {
			p.stats.disconnects.Add(1)
		}
		p.out, p.direct = p.connection(sends), nil
		nudge(p.turned)
	}
	if c := p.connection(superfluous); c != nil {
		if c.superfluous = true; !c.written {
			_ = c.Close()
		}
	}
	nudge(p.kick)
}

// connection returns the one with this number, nil if there is none. p.mu is held.
func (p *peer) connection(n links.Conn) *connection {
	for _, c := range p.standing {
		if c.number == n {
			return c
		}
	}
	return nil
}

// nudge tells whoever waits on a channel of capacity 1 to look again.
func nudge(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// keep dials whenever the link wants that, until the peer is removed.
func (p *peer) keep() {
	for p.wanted.Err() == nil {
		p.mu.Lock()
		url, wait, ok := p.link.Dial(p.t.instant())
		p.mu.Unlock()
		if ok {
			p.attempt(url)
			continue
		}
		var due <-chan time.Time
		if wait > 0 {
			due = time.After(wait)
		}
		select {
		case <-due:
		case <-p.kick:
		case <-p.wanted.Done():
		}
	}
}

// attempt dials once, and tells the link how that ended.
func (p *peer) attempt(url string) {
	conn, g, err := p.dial(url)
	if err == nil {
		c := newConnection(conn, g)
		c.url = url
		if err = p.join(c, func() links.Conn { return p.link.Greeted(p.t.instant(), c.number, g.From) }); err == nil {
			p.t.workers.Go(func() { p.hear(c) })
			return
		}
		_ = conn.Close()
	}
	p.mu.Lock()
	p.link.Failed(p.t.instant(), failure(err))
	p.follow(0)
	if p.out == nil { // a peer that can't be reached now is not sent old news later
		for i := range p.queues {
			p.stats.dropped.Add(uint64(p.queues[i].drop()))
		}
	}
	report := p.failed(url, err)
	p.mu.Unlock()
	p.stats.dialFailures.Add(1)
	p.tell(report)
}

// join makes c one of the peer's connections; tell tells the link of it.
func (p *peer) join(c *connection, tell func() (superfluous links.Conn)) error {
	p.mu.Lock()
	if err := p.wanted.Err(); err != nil { // remove would not see c
		p.mu.Unlock()
		return err
	}
	if err := p.t.readable(c.reads); err != nil { // SetFormats came meanwhile, and outdate did not see c
		p.mu.Unlock()
		return err
	}
	p.numbered++
	c.number = p.numbered
	p.standing = append(p.standing, c)
	p.follow(tell())
	report := p.joined(c)
	p.mu.Unlock()
	p.tell(report)
	return nil
}

// end tells the link that a connection is over. Whoever notices first says why.
func (p *peer) end(c *connection, why error) {
	_ = c.Close()
	p.mu.Lock()
	if c.over {
		p.mu.Unlock()
		return
	}
	c.over = true
	p.standing = slices.DeleteFunc(p.standing, func(o *connection) bool { return o == c })
	p.link.Ended(p.t.instant(), c.number)
	p.follow(0)
	alone := !p.link.Calls()
	report := p.lost(c, why)
	p.mu.Unlock()
	if alone && c.url == "" {
		p.t.dismiss(p)
	}
	p.tell(report)
}
