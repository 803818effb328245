package apiserver

import (
	"syscall"
	"unsafe"
)

// Non-blocking system calls can bypass the runtime. Notifying it is cheap, but in an idle process
// it also wakes the sysmon thread, which costs more than a small request.

// maxRawSyscallBytes limits a raw system call, as the GC must wait for it.
const maxRawSyscallBytes = 64 << 10

// readNonblocking is syscall.Read for a non-blocking socket.
func readNonblocking(fd int, b []byte) (int, error) {
	if len(b) > maxRawSyscallBytes {
		return syscall.Read(fd, b)
	}
	return rawIO(syscall.SYS_READ, fd, b)
}

// writeNonblocking is syscall.Write for a non-blocking socket.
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
