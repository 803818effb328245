package transport

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/detcd/detcd/netio/tls"
)

// maxUnsentBytes limits the unsent data in the kernel. The default grows to megabytes, which would
// delay urgent messages on a slow link.
const maxUnsentBytes = 16 << 10

// tune limits the kernel's unsent data, so that urgent messages can overtake others in the queues.
// A failure only delays urgent messages.
func tune(conn net.Conn) {
	raw := rawTCP(conn)
	if raw == nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsentBytes)
	})
}

// awaitSent waits until the kernel's unsent data is within the limit, or until the write deadline.
// A write does not ensure that: the kernel first fills its last segment buffer, of up to 64 KiB.
func awaitSent(conn net.Conn) error {
	switch c := conn.(type) {
	case *tls.Conn:
		return awaitSent(c.NetConn())
	case *corkedConn:
		c.cork() // or the alert of a concurrent Close would wait too
		if err := awaitSent(c.Conn); err != nil {
			return err
		}
		return c.uncork()
	}
	raw := rawTCP(conn)
	if raw == nil {
		return nil
	}
	return raw.Write(func(fd uintptr) (done bool) {
		for {
			// Go's preemption signal interrupts even a poll that does not wait.
			ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, 0)
			if err != unix.EINTR {
				return ready > 0 || err != nil
			}
		}
	})
}

// rawTCP returns nil unless conn is a plain TCP socket.
func rawTCP(conn net.Conn) (raw syscall.RawConn) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		raw, _ = tcp.SyscallConn()
	}
	return raw
}
