package http2

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/detcd/detcd/node/port"
)

// ErrShutdown is what Conn.Err says once a connection has ended in good order, after Shutdown.
var ErrShutdown = errors.New("the connection was shut down")

const (
	// goodbyeTimeout is how long a client may take to answer the first goodbye.
	goodbyeTimeout = 5 * time.Second
	// idlePing is how far pings must be apart where there is no request and Config.PingIdle is off.
	idlePing = 2 * time.Hour
	// maxStrikes is how many pings may come too early, one after the other.
	maxStrikes = 2
)

// What our pings carry, by which their answers are told apart.
const (
	pingKeepalive = 0x6465746364206b61
	pingGoodbye   = 0x6465746364206279
	pingTurns     = 0x6465746364207475
)

// keepalive finds clients that are gone, and those that ask too often whether we are.
type keepalive struct {
	heard   port.Instant // when bytes last came
	asked   port.Instant // when we sent a ping
	waiting bool         // nothing has come since
	pinged  port.Instant // when the client last sent one; 0: never
	strikes int
	paid    bool // something was sent to the client since then
}

// goodbye is a shutdown without a lost call. The first GOAWAY asks the client to open no more
// streams. What it had sent before it heard of that is served as well. The second one, after the
// answer to a ping, names the last stream.
type goodbye struct {
	begun bool
	final bool
	until port.Instant
	last  uint32 // named by the second GOAWAY: later streams are not served
}

// Shutdown ends the connection once all its requests are answered. Err is ErrShutdown then.
func (c *Conn) Shutdown(now port.Instant) {
	if c.err != nil || c.goodbye.begun {
		return
	}
	c.goodbye = goodbye{begun: true, until: now.Add(goodbyeTimeout)}
	c.sendGoAway(maxStreamID, NoError, "")
	c.sendPing(pingGoodbye)
}

// sayGoodbye ends a connection that has nothing left to do after the second GOAWAY.
func (c *Conn) sayGoodbye() {
	if c.err != nil || !c.goodbye.begun {
		return
	}
	if !c.goodbye.final && c.now >= c.goodbye.until {
		c.lastGoodbye()
	}
	if c.goodbye.final && len(c.streams.open) == 0 && !c.block.open {
		c.err = ErrShutdown
	}
}

func (c *Conn) lastGoodbye() {
	c.goodbye.final, c.goodbye.last = true, c.streams.last
	c.sendGoAway(c.streams.last, NoError, "")
}

// Wake returns when Receive must be called at the latest, without bytes if none have come.
func (c *Conn) Wake() port.Instant {
	at := c.keepalive.heard.Add(c.config.PingAfter)
	if c.keepalive.waiting {
		at = c.keepalive.asked.Add(c.config.PingTimeout)
	}
	if c.goodbye.begun && !c.goodbye.final {
		at = min(at, c.goodbye.until)
	}
	return at
}

// keepAlive asks a silent client whether it is there.
func (c *Conn) keepAlive() {
	k := &c.keepalive
	switch {
	case c.err != nil:
	case k.waiting && c.now.Sub(k.asked) >= c.config.PingTimeout:
		c.fail(NoError, "the client does not answer pings")
	case !k.waiting && c.now.Sub(k.heard) >= c.config.PingAfter:
		k.waiting, k.asked = true, c.now
		c.sendPing(pingKeepalive)
	}
}

func (c *Conn) sendPing(data uint64) {
	c.out.ready = binary.BigEndian.AppendUint64(appendHeader(c.out.ready, 8, framePing, 0, 0), data)
}

func (c *Conn) handlePing(h header, p []byte) {
	c.charge(1)
	switch {
	case h.stream != 0:
		c.fail(ProtocolError, "PING on a stream")
	case len(p) != 8:
		c.fail(FrameSizeError, "invalid PING size")
	case h.flags&flagAck == 0:
		c.out.ready = append(appendHeader(c.out.ready, 8, framePing, flagAck, 0), p...)
		c.countPing()
	case binary.BigEndian.Uint64(p) == pingTurns:
		c.out.nudged = false
	case binary.BigEndian.Uint64(p) == pingGoodbye && c.goodbye.begun && !c.goodbye.final:
		c.lastGoodbye()
	}
}

// countPing holds the client to Config.MinPing, by the rules and the words of the gRPC library.
func (c *Conn) countPing() {
	k := &c.keepalive
	apart := c.config.MinPing
	if apart == 0 {
		return
	}
	if len(c.streams.open) == 0 && !c.config.PingIdle {
		apart = idlePing
	}
	early := k.pinged != 0 && c.now.Sub(k.pinged) < apart
	k.pinged = c.now
	switch {
	case k.paid:
		k.strikes, k.paid = 0, false
	case early:
		k.strikes++
	}
	if k.strikes > maxStrikes {
		c.fail(EnhanceYourCalm, "too_many_pings")
	}
}
