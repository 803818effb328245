//go:build unix

package cluster

import (
	"os"
	"syscall"
)

func pause(p *os.Process, paused bool) {
	signal := syscall.SIGCONT
	if paused {
		signal = syscall.SIGSTOP
	}
	_ = p.Signal(signal) // it may have just exited
}
