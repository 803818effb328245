//go:build !windows

package main

import (
	"sync"
	"syscall"
)

// freeze sends SIGSTOP to a member. resume sends SIGCONT, at most once.
func (c *cluster) freeze(i int) (resume func(), err error) {
	p := c.procs[i].Process
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return nil, err
	}
	// the next request reports an exited member
	return sync.OnceFunc(func() { _ = p.Signal(syscall.SIGCONT) }), nil
}
