package listen

import (
	"net"
	"syscall"
)

// maxUnsentBytes is the limit that LimitUnsent sets. It excludes bytes in flight.
const maxUnsentBytes = 128 << 10

// LimitUnsent limits the kernel's buffer of unsent data for c. By default the kernel accepts
// several megabytes per connection before a write blocks. Data in flight is not limited, so
// throughput is unaffected. LimitUnsent does nothing where this is unsupported.
func LimitUnsent(c net.Conn) {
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

// RawSocket returns the socket under a plaintext connection, and the bytes already read from it.
// The socket is nil if there is none.
func RawSocket(c net.Conn) (prefix []byte, socket syscall.Conn) {
	var replays []*replayConn
	for {
		if r, ok := c.(*replayConn); ok {
			replays = append(replays, r)
		}
		wrapper, ok := c.(connWrapper)
		if !ok {
			break
		}
		c = wrapper.unwrap()
	}
	socket, ok := c.(syscall.Conn)
	if !ok {
		return nil, nil
	}
	for _, r := range replays {
		prefix = append(prefix, r.prefix...)
		r.prefix = nil
	}
	return prefix, socket
}
