//go:build unix

package cluster

import (
	"os"
	"syscall"
)

func pause(p *os.Process, still bool) {
	signal := syscall.SIGCONT
	if still {
		signal = syscall.SIGSTOP
	}
	_ = p.Signal(signal) // it may have ended just now
}
