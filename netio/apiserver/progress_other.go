//go:build !linux

package apiserver

import "syscall"

// kernelSendState is not supported, so only buffered bytes count as progress.
func kernelSendState(syscall.Conn) sendState { return sendState{} }
