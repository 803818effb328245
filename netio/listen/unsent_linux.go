package listen

import "golang.org/x/sys/unix"

// limitUnsent ignores the error of a socket that is not TCP.
func limitUnsent(fd int) {
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsentBytes)
}
