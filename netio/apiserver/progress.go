package apiserver

import (
	"time"

	"github.com/detcd/detcd/node/port"
)

// progressMeter adds the bytes that the client has acknowledged to a stream's progress.
// http2.Conn.Progress counts bytes as they are buffered, and the kernel buffers megabytes, so a
// steady reader would seem stalled while those drain. A smaller kernel buffer is no remedy: it
// keeps responses in the memory pool, where other calls wait for them.
type progressMeter struct {
	buffered int64        // the latest http2.Conn.Progress
	since    port.Instant // when that changed
	// acked and end are offsets in the TCP stream. The buffered bytes lie before end. Later bytes
	// belong to other streams or to pings, and must not keep an unread response alive.
	acked, end int64
}

// sendState describes a connection's output.
type sendState struct {
	// acked counts the bytes that the client has acknowledged. backlog is an upper bound of the
	// rest.
	acked, backlog int64
	idle           time.Duration // since the kernel last sent data
}

// fillTime is how long a client's kernel may take to fill its receive buffer. That happens even if
// the client reads nothing, and must not earn it a second stall timeout.
const fillTime = 500 * time.Millisecond

// update returns the progress.
func (m *progressMeter) update(now port.Instant, buffered int64, s sendState) int64 {
	if buffered != m.buffered || m.end == 0 {
		*m = progressMeter{buffered: buffered, since: now, acked: s.acked, end: s.acked + s.backlog}
	}
	// Once all has arrived, the stream waits for its client, and no longer for the link.
	inTransit := s.backlog > 0 && s.acked < m.end
	if inTransit && now.Sub(m.since)-s.idle > fillTime {
		m.acked = s.acked
	}
	return buffered + m.acked
}

// NewProgressMeter returns a progressMeter for one stream, as package frontend expects it. The
// function needs the connection's lock.
func (c *conn) NewProgressMeter() func(buffered int64) int64 {
	var m progressMeter
	return func(buffered int64) int64 {
		s := kernelSendState(c.socket.bare)
		s.backlog += int64(c.inWrite + c.front.Pending())
		return m.update(c.Now(), buffered, s)
	}
}
