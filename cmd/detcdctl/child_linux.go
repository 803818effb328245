package main

import (
	"os"
	"syscall"

	"github.com/prometheus/procfs"
)

// forwardedSignals are passed on to a supervised command.
var forwardedSignals = []os.Signal{
	syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM,
	syscall.SIGUSR1, syscall.SIGUSR2,
}

// dieWithParent keeps a command from outliving a killed detcdctl, and with it the lock.
func dieWithParent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}

// withDescendants adds the children of the processes, and theirs. Parents come first, so that a
// script gets a signal before it could go on to its next command.
func withDescendants(tree []*os.Process) []*os.Process {
	all, _ := procfs.AllProcs() // without /proc, no descendant is known
	children := map[int][]int{}
	for _, p := range all {
		if stat, err := p.Stat(); err == nil {
			children[stat.PPID] = append(children[stat.PPID], p.PID)
		}
	}
	for i := 0; i < len(tree); i++ {
		for _, pid := range children[tree[i].Pid] {
			if child, err := os.FindProcess(pid); err == nil {
				tree = append(tree, child)
			}
		}
		delete(children, tree[i].Pid)
	}
	return tree
}

// isZombie reports whether all threads of a process have exited, but it is not reaped. In a
// container without an init process, an orphan stays so.
func isZombie(p *os.Process) bool {
	proc, err := procfs.NewProc(p.Pid)
	if err != nil {
		return false
	}
	stat, err := proc.Stat()
	return err == nil && stat.State == "Z" && stat.NumThreads <= 1
}
