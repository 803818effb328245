//go:build !linux

package main

import (
	"errors"
	"net/netip"
	"os"
	"syscall"
)

// Only Linux has namespaces. checkGray refuses the workload before any of these is called.

func isolatedProcAttr() *syscall.SysProcAttr            { return nil }
func checkIsolated() error                              { return errors.ErrUnsupported }
func newNamespace(netip.Addr) (*os.File, string, error) { return nil, "", errors.ErrUnsupported }
func openTun(netip.Addr) (*os.File, error)              { return nil, errors.ErrUnsupported }
func mountDisk(string) error                            { return errors.ErrUnsupported }
func fillDisk(string) error                             { return errors.ErrUnsupported }
func openFIFO(string) (*os.File, error)                 { return nil, errors.ErrUnsupported }
