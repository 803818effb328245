package http2

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/detcd/detcd/node/port"
)

// ErrShutdown is returned by Conn.Err after a graceful shutdown.
var ErrShutdown = errors.New("the connection was shut down")

const (
	// shutdownPingTimeout limits the wait for the ping ack after the first GOAWAY.
	shutdownPingTimeout = 5 * time.Second
	// idlePingInterval replaces Config.MinPingInterval if no request is open and
	// PermitPingWithoutStream is false.
	idlePingInterval = 2 * time.Hour
	// maxPingStrikes is the number of consecutive early pings that are tolerated.
	maxPingStrikes = 2
)

// Ping payloads, which identify the acks.
const (
	pingKeepalive = 0x6465746364206b61
	pingShutdown  = 0x6465746364206279
	pingSchedule  = 0x6465746364207475
)

// keepalive detects dead clients, and clients that ping too often.
type keepalive struct {
	lastRead        port.Instant
	pingSentAt      port.Instant
	pingOutstanding bool         // nothing was read since pingSentAt
	lastClientPing  port.Instant // 0 before the first
	strikes         int
	resetStrikes    bool // a response frame was sent since lastClientPing
}

// shutdownState tracks a graceful shutdown, which loses no call. The first GOAWAY stops the client
// from opening streams, but streams in flight are still served. The second follows a ping round
// trip, and names the last stream.
type shutdownState struct {
	started      bool
	finalSent    bool
	deadline     port.Instant
	lastStreamID uint32 // sent in the final GOAWAY; later streams are ignored
}

// Shutdown ends the connection once all its requests are complete. Err then returns ErrShutdown.
func (c *Conn) Shutdown(now port.Instant) {
	if c.err != nil || c.shutdown.started {
		return
	}
	c.shutdown = shutdownState{started: true, deadline: now.Add(shutdownPingTimeout)}
	c.sendGoAway(maxStreamID, NoError, "")
	c.sendPing(pingShutdown)
}

// Receiving reports whether a request may still begin.
func (c *Conn) Receiving() bool { return !c.shutdown.finalSent || c.block.open }

// advanceShutdown sends the final GOAWAY at the deadline, and ends the connection once it is idle
// after that GOAWAY.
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
	c.shutdown.finalSent = true
	c.shutdown.lastStreamID = c.streams.lastID
	c.sendGoAway(c.streams.lastID, NoError, "")
}

// Wake returns the deadline for the next call of Receive, which may pass no bytes.
func (c *Conn) Wake() port.Instant {
	deadline := c.keepalive.lastRead.Add(c.config.PingAfter)
	if c.keepalive.pingOutstanding {
		deadline = c.keepalive.pingSentAt.Add(c.config.PingTimeout)
	}
	if c.shutdown.started && !c.shutdown.finalSent {
		deadline = min(deadline, c.shutdown.deadline)
	}
	return deadline
}

// checkKeepalive pings an idle client, and fails the connection after PingTimeout.
func (c *Conn) checkKeepalive() {
	k := &c.keepalive
	switch {
	case c.err != nil:
	case k.pingOutstanding && c.now.Sub(k.pingSentAt) >= c.config.PingTimeout:
		c.fail(NoError, "the client does not answer pings")
	case !k.pingOutstanding && c.now.Sub(k.lastRead) >= c.config.PingAfter:
		k.pingOutstanding = true
		k.pingSentAt = c.now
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

// enforcePingPolicy enforces Config.MinPingInterval, with grpc-go's rules and error text.
func (c *Conn) enforcePingPolicy() {
	k := &c.keepalive
	minInterval := c.config.MinPingInterval
	if minInterval == 0 {
		return
	}
	if len(c.streams.open) == 0 && !c.config.PermitPingWithoutStream {
		minInterval = idlePingInterval
	}
	tooEarly := k.lastClientPing != 0 && c.now.Sub(k.lastClientPing) < minInterval
	k.lastClientPing = c.now
	switch {
	case k.resetStrikes:
		k.strikes = 0
		k.resetStrikes = false
	case tooEarly:
		k.strikes++
	}
	if k.strikes > maxPingStrikes {
		c.fail(EnhanceYourCalm, "too_many_pings")
	}
}
