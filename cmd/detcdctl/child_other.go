//go:build !linux

package main

import (
	"os"
	"syscall"
)

// forwardedSignals are passed on to a supervised command.
var forwardedSignals = []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM}

// dieWithParent returns no attributes, as only Linux has this one.
func dieWithParent() *syscall.SysProcAttr { return nil }

// withDescendants adds none, as they are found through Linux's /proc.
func withDescendants(tree []*os.Process) []*os.Process { return tree }

// isZombie reports false, as the only known process is the command, which supervise reaps.
func isZombie(*os.Process) bool { return false }
