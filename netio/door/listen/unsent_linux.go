package listen

import "golang.org/x/sys/unix"

// limitUnsent fails for what is no TCP socket.
func limitUnsent(fd int) {
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsentBytes)
}
