package transport

import (
	"net"

	"golang.org/x/sys/unix"
)

// maxUnsentBytes limits the unsent data in the kernel. The default grows to megabytes, which would
// delay urgent messages on a slow link.
const maxUnsentBytes = 16 << 10

// tune limits the kernel's unsent data, so that urgent messages can overtake others in the queues.
// A failure only delays urgent messages.
func tune(conn net.Conn) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsentBytes)
	})
}
