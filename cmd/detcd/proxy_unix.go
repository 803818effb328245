//go:build unix

package main

import "syscall"

// execProgram makes this process run another program. So signals, and who waits for the process, find
// that one.
func execProgram(path string, args, environ []string) (int, error) {
	return 0, syscall.Exec(path, append([]string{proxyProgram}, args...), environ)
}
