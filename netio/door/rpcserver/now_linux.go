package rpcserver

import (
	"syscall"
	"unsafe"
)

// The runtime need not know of a system call that does not wait. To tell it costs little, but where the
// process was idle, it also wakes the runtime's monitor thread, which costs more than a small request.

// maxRawSyscallBytes bounds what is moved by such a call: garbage collection has to wait for it.
const maxRawSyscallBytes = 64 << 10

// readNonblocking is syscall.Read for a socket that does not wait.
func readNonblocking(fd int, b []byte) (int, error) {
	if len(b) > maxRawSyscallBytes {
		return syscall.Read(fd, b)
	}
	return rawIO(syscall.SYS_READ, fd, b)
}

// writeNonblocking is syscall.Write for such a socket.
func writeNonblocking(fd int, b []byte) (int, error) {
	if len(b) > maxRawSyscallBytes {
		return syscall.Write(fd, b)
	}
	return rawIO(syscall.SYS_WRITE, fd, b)
}

func rawIO(trap uintptr, fd int, b []byte) (int, error) {
	n, _, errno := syscall.RawSyscall(trap, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
