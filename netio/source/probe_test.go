package source

import (
	"net"
	"syscall"
	"testing"
)

func TestProbe_SkipsOnlyAddressesThatThisMachineCannotUse(t *testing.T) {
	for _, c := range []struct {
		host    string
		err     error
		skipped bool
	}{
		{"::1", syscall.EADDRNOTAVAIL, true},
		{"::1", syscall.ENETUNREACH, true},
		{"2001:db8::1", syscall.EAFNOSUPPORT, true},
		{"2001:db8::1", syscall.ENETUNREACH, false}, // a partition
		{"::1", syscall.ETIMEDOUT, false},
		{"127.0.0.1", syscall.EADDRNOTAVAIL, false}, // no free local port
	} {
		if got := isUnusable(c.host, &net.OpError{Op: "dial", Err: c.err}); got != c.skipped {
			t.Errorf("%s with %v is skipped: %v", c.host, c.err, got)
		}
	}
}
