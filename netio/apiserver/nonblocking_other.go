//go:build unix && !linux

package apiserver

import "syscall"

func readNonblocking(fd int, b []byte) (int, error) { return syscall.Read(fd, b) }

func writeNonblocking(fd int, b []byte) (int, error) { return syscall.Write(fd, b) }
