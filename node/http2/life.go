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
	// shutdownPingTimeout is how long a client may take to answer the first goodbye.
	shutdownPingTimeout = 5 * time.Second
	// idlePingInterval is how far pings must be apart where there is no request and Config.PingIdle is off.
	idlePingInterval = 2 * time.Hour
	// maxPingStrikes is how many pings may come too early, one after the other.
	maxPingStrikes = 2
)

// What our pings carry, by which their answers are told apart.
const (
	pingKeepalive = 0x6465746364206b61
	pingShutdown  = 0x6465746364206279
	pingSchedule  = 0x6465746364207475
)

// keepalive finds clients that are gone, and those that ask too often whether we are.
type keepalive struct {
	lastRead        port.Instant // when bytes last came
	pingSentAt      port.Instant // when we sent a ping
	pingOutstanding bool         // nothing has come since
	lastClientPing  port.Instant // when the client last sent one; 0: never
	strikes         int
	resetStrikes    bool // something was sent to the client since then
}

// shutdownState is a shutdown without a lost call. The first GOAWAY asks the client to open no more
// streams. What it had sent before it heard of that is served as well. The second one, after the
// answer to a ping, names the last stream.
type shutdownState struct {
	started      bool
	finalSent    bool
	deadline     port.Instant
	lastStreamID uint32 // named by the second GOAWAY: later streams are not served
}

// Shutdown ends the connection once all its requests are answered. Err is ErrShutdown then.
func (c *Conn) Shutdown(now port.Instant) {
	if c.err != nil || c.shutdown.started {
		return
	}
	c.shutdown = shutdownState{started: true, deadline: now.Add(shutdownPingTimeout)}
	c.sendGoAway(maxStreamID, NoError, "")
	c.sendPing(pingShutdown)
}

// advanceShutdown ends a connection that has nothing left to do after the second GOAWAY.
func (c *Conn) advanceShutdown() {
	if c.err != nil || !c.shutdown.started {
		return
	}
	if !c.shutdown.finalSent && c.now >= c.shutdown.deadline {
		c.sendFinalGoAway()
	}
	if c.shutdown.finalSent && len(c.streams.open) == 0 && !c.block.open {
		c.err = ErrShutdown
	}
}

func (c *Conn) sendFinalGoAway() {
	c.shutdown.finalSent, c.shutdown.lastStreamID = true, c.streams.lastID
	c.sendGoAway(c.streams.lastID, NoError, "")
}

// Wake returns when Receive must be called at the latest, without bytes if none have come.
func (c *Conn) Wake() port.Instant {
	at := c.keepalive.lastRead.Add(c.config.PingAfter)
	if c.keepalive.pingOutstanding {
		at = c.keepalive.pingSentAt.Add(c.config.PingTimeout)
	}
	if c.shutdown.started && !c.shutdown.finalSent {
		at = min(at, c.shutdown.deadline)
	}
	return at
}

// checkKeepalive asks a silent client whether it is there.
func (c *Conn) checkKeepalive() {
	k := &c.keepalive
	switch {
	case c.err != nil:
	case k.pingOutstanding && c.now.Sub(k.pingSentAt) >= c.config.PingTimeout:
		c.fail(NoError, "the client does not answer pings")
	case !k.pingOutstanding && c.now.Sub(k.lastRead) >= c.config.PingAfter:
		k.pingOutstanding, k.pingSentAt = true, c.now
		c.sendPing(pingKeepalive)
	}
}

func (c *Conn) sendPing(data uint64) {
	c.out.buf = binary.BigEndian.AppendUint64(appendHeader(c.out.buf, 8, framePing, 0, 0), data)
}

func (c *Conn) handlePing(h frameHeader, p []byte) {
	c.charge(1)
	switch {
	case h.stream != 0:
		c.fail(ProtocolError, "PING on a stream")
	case len(p) != 8:
		c.fail(FrameSizeError, "invalid PING size")
	case h.flags&flagAck == 0:
		c.out.buf = append(appendHeader(c.out.buf, 8, framePing, flagAck, 0), p...)
		c.enforcePingPolicy()
	case binary.BigEndian.Uint64(p) == pingSchedule:
		c.out.schedulePingPending = false
	case binary.BigEndian.Uint64(p) == pingShutdown && c.shutdown.started && !c.shutdown.finalSent:
		c.sendFinalGoAway()
	}
}

// enforcePingPolicy holds the client to Config.MinPing, by the rules and the words of the gRPC library.
func (c *Conn) enforcePingPolicy() {
	k := &c.keepalive
	minInterval := c.config.MinPing
	if minInterval == 0 {
		return
	}
	if len(c.streams.open) == 0 && !c.config.PingIdle {
		minInterval = idlePingInterval
	}
	tooEarly := k.lastClientPing != 0 && c.now.Sub(k.lastClientPing) < minInterval
	k.lastClientPing = c.now
	switch {
	case k.resetStrikes:
		k.strikes, k.resetStrikes = 0, false
	case tooEarly:
		k.strikes++
	}
	if k.strikes > maxPingStrikes {
		c.fail(EnhanceYourCalm, "too_many_pings")
	}
}
