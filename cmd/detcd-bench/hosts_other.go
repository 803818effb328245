//go:build !linux

package main

import (
	"errors"
	"net/netip"
	"os"
	"syscall"
)

// Only Linux has namespaces. checkGray refuses the workload before any of these is called.

func isolatedProcAttr() *syscall.SysProcAttr { return nil }
func checkIsolated() error                   { return errors.ErrUnsupported }
func newNamespace(netip.Addr, int) (*os.File, string, error) {
	return nil, "", errors.ErrUnsupported
}
func openTun(netip.Addr, int) (*os.File, error) { return nil, errors.ErrUnsupported }
func mountDisk(string) error                    { return errors.ErrUnsupported }
func fillDisk(string, uint64) error             { return errors.ErrUnsupported }
func openFIFO(string) (*os.File, error)         { return nil, errors.ErrUnsupported }
