package processtest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"testing"
)

// Reserve returns n unused loopback addresses. They stay free while their server is down: the ports
// are below the ephemeral range, and until release no other call returns them, in any process. The
// UDP port of the same number is the lock.
func Reserve(n int) (addresses []string, release func(), err error) {
	const first, ports = 10000, 22000
	var locks []net.PacketConn
	release = func() {
		for _, lock := range locks {
			lock.Close()
		}
	}
	for tries := 0; len(addresses) < n; tries++ {
		if tries == 1000 {
			release()
			return nil, nil, errors.New("127.0.0.1 has no free ports from 10000 to 31999")
		}
		address := fmt.Sprint("127.0.0.1:", first+rand.IntN(ports))
		lock, err := net.ListenPacket("udp", address)
		if err != nil {
			continue
		}
		locks = append(locks, lock)
		if l, err := net.Listen("tcp", address); err == nil {
			l.Close()
			addresses = append(addresses, address)
		}
	}
	return addresses, release, nil
}

// Addresses is like Reserve, and releases the addresses when the test ends.
func Addresses(t testing.TB, n int) []string {
	t.Helper()
	addresses, release, err := Reserve(n)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	return addresses
}

// SocketDir returns a temporary directory for Unix sockets. Their paths are limited to about 100
// bytes, which t.TempDir exceeds on macOS, as it includes the test's name.
func SocketDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "s")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}
