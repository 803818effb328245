//go:build unix

package main

import "syscall"

// execProgram replaces this process with another program, which thus receives its signals and keeps
// its parent.
func execProgram(path string, args, environ []string) (int, error) {
	return 0, syscall.Exec(path, append([]string{proxyProgram}, args...), environ)
}
