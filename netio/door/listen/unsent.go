package listen

import (
	"net"
	"syscall"
)

// maxUnsentBytes is how much the system holds, beyond what is on its way, for a connection that Unsent was called for.
const maxUnsentBytes = 128 << 10

// Unsent has the system hold little for a client that does not read. Left to itself, it takes several megabytes for each connection before a write waits. What is on its way is not bounded by that, so
// a client that reads gets as much as before. It is a hint: where the system can't do it, nothing happens.
func Unsent(c net.Conn) {
	for {
		switch inner := c.(type) {
		case connWrapper:
			c = inner.unwrap()
		case interface{ NetConn() net.Conn }: // TLS
			c = inner.NetConn()
		case syscall.Conn:
			if raw, err := inner.SyscallConn(); err == nil {
				_ = raw.Control(func(fd uintptr) { limitUnsent(int(fd)) })
			}
			return
		default:
			return
		}
	}
}

// Bare returns the socket below a connection without TLS, and what was read from it already; nil if
// there is none.
func Bare(c net.Conn) (early []byte, socket syscall.Conn) {
	var replays []*replayConn
	for {
		if r, ok := c.(*replayConn); ok {
			replays = append(replays, r)
		}
		l, ok := c.(connWrapper)
		if !ok {
			break
		}
		c = l.unwrap()
	}
	socket, ok := c.(syscall.Conn)
	if !ok {
		return nil, nil
	}
	for _, r := range replays {
		early = append(early, r.prefix...)
		r.prefix = nil
	}
	return early, socket
}
