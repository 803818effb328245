package listen

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"time"
)

// maxHeldBytes limits the buffer of a held connection.
const maxHeldBytes = 32 << 10

// heldFullTimeout bounds the wait of a connection that has sent maxHeldBytes. It is no longer read,
// so a disconnect would go unnoticed.
const heldFullTimeout = time.Minute

// heldProtocols prefers HTTP/1.1 while connections are held. Browsers and probes then send one
// request per connection, which the first bytes identify.
var heldProtocols = []string{"http/1.1", "h2"}

// Hold delays connections until release is done, except those for which exempt returns true.
// exempt may read the beginning of the connection, which is replayed. Call Hold before Serve.
func (s *Splitter) Hold(release context.Context, exempt func(prefix io.Reader, isHTTP2 bool) bool) {
	s.release = release
	s.exempt = exempt
}

func (s *Splitter) holding() bool { return s.release != nil && s.release.Err() == nil }

// hold returns when c may be served. It keeps reading meanwhile to notice a client that gives up:
// otherwise retries during a long outage would use up the connection limit.
func (s *Splitter) hold(c net.Conn, isHTTP2 bool) (net.Conn, error) {
	interrupted := make(chan struct{})
	stop := context.AfterFunc(s.release, func() {
		_ = c.SetReadDeadline(time.Now()) // fails only if c is closed, which also ends the read
		close(interrupted)
	})
	var read bytes.Buffer
	prefix := io.TeeReader(io.LimitReader(c, maxHeldBytes), &read)
	exempt := s.exempt(prefix, isHTTP2)
	if !exempt {
		_, _ = io.Copy(io.Discard, prefix) // until the release, the limit or a disconnect
		if read.Len() == maxHeldBytes {
			select {
			case <-s.release.Done():
			case <-s.ctx.Done():
			case <-time.After(heldFullTimeout):
			}
		}
	}
	if !stop() {
		<-interrupted
	}
	if !exempt && s.holding() {
		return nil, errors.New("connection closed before the member was ready")
	}
	return newReplayConn(c, read.Bytes()), c.SetReadDeadline(time.Time{})
}
