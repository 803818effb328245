package main

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// isolatedProcAttr starts a process in new network and mount namespaces, which end with it. If
// bench is killed, the process gets SIGTERM, so that it can still remove its cgroup.
func isolatedProcAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{
		Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS,
		Pdeathsig:    syscall.SIGTERM,
	}
}

// checkIsolated protects the machine's own network and mounts from a trial started by hand.
func checkIsolated() error {
	for _, kind := range []string{"net", "mnt"} {
		own, ownErr := os.Readlink("/proc/self/ns/" + kind)
		parent, parentErr := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", os.Getppid(), kind))
		if err := errors.Join(ownErr, parentErr); err != nil {
			return err
		}
		if own == parent {
			return errors.New("-gray-trial is internal, and needs namespaces of its own")
		}
	}
	return nil
}

// newNamespace creates a network namespace with a TUN device, and returns a path that names it.
func newNamespace(address netip.Addr, mtu int) (tun *os.File, path string, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked: no other goroutine may run in the namespace
		err = os.NewSyscallError("unshare", unix.Unshare(unix.CLONE_NEWNET))
		if err != nil {
			return
		}
		var fd int
		fd, err = unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			return
		}
		path = fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd)
		tun, err = openTun(address, mtu)
	}()
	<-done
	return tun, path, err
}

// openTun gives the thread's network namespace its only interface besides loopback.
func openTun(address netip.Addr, mtu int) (*os.File, error) {
	request, err := unix.NewIfreq("gray")
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err := unix.Open(tunDevice, unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err == nil {
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", tunDevice, err)
	}
	// CUBIC is Linux's default. BBR would send almost nothing for 10 s after the delay rises.
	const script = `ip link set lo up
		ip address add $0/24 dev gray
		ip link set gray txqueuelen 10000 mtu $1 up
		ip route replace 192.0.2.0/24 dev gray congctl cubic`
	cmd := exec.Command("sh", "-ec", script, address.String(), fmt.Sprint(mtu))
	text, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("ip: %w: %s", err, text)
	}
	return os.NewFile(uintptr(fd), tunDevice), nil
}

// mountDisk creates dir as a tmpfs, so that trials in parallel share no disk.
func mountDisk(dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return os.NewSyscallError("mount", unix.Mount("gray", dir, "tmpfs", 0, "size=4g,mode=700"))
}

// fillDisk shrinks the tmpfs at dir until only free bytes are left. It retries if the files outgrow
// that size meanwhile.
func fillDisk(dir string, free uint64) (err error) {
	for range 10 {
		var fs unix.Statfs_t
		if err := unix.Statfs(dir, &fs); err != nil {
			return os.NewSyscallError("statfs", err)
		}
		used := (fs.Blocks - fs.Bfree) * uint64(fs.Bsize)
		err = unix.Mount("gray", dir, "tmpfs", unix.MS_REMOUNT, fmt.Sprint("size=", used+free))
		if err == nil {
			break
		}
	}
	return os.NewSyscallError("remount", err)
}

// openFIFO creates a named pipe, and opens both ends so that it outlasts a member's restart.
func openFIFO(path string) (*os.File, error) {
	if err := unix.Mkfifo(path, 0o600); err != nil {
		return nil, os.NewSyscallError("mkfifo", err)
	}
	return os.OpenFile(path, os.O_RDWR, 0)
}
