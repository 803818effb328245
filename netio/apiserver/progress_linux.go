package apiserver

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// kernelSendState returns the zero value unless c is an open TCP socket.
func kernelSendState(c syscall.Conn) (s sendState) {
	if c == nil {
		return s
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return s
	}
	_ = raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil {
			s.acked = int64(info.Bytes_acked)
			s.backlog = int64(info.Notsent_bytes) + int64(info.Unacked)*int64(info.Snd_mss)
			s.idle = time.Duration(info.Last_data_sent) * time.Millisecond
		}
	})
	return s
}
