//go:build !linux

package rpcserver

import "syscall"

// kernelSendState is not supported, so only buffered bytes count as progress.
func kernelSendState(syscall.Conn) sendState { return sendState{} }
