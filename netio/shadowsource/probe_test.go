package shadowsource

import (
	"context"
	"net"
	"strings"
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

// The member listens on its name's IPv4 address. No packet is sent.
func TestCheckProbe_FailsIfAStopWouldGoUnseen(t *testing.T) {
	const url, ipv6 = "http://etcd.test:2379", "2001:db8::1"
	for ipv6Err, seen := range map[error]bool{
		syscall.ENETUNREACH:      false,
		syscall.EHOSTUNREACH:     false,
		context.DeadlineExceeded: false,
		syscall.ECONNREFUSED:     true,
		syscall.EAFNOSUPPORT:     true,
	} {
		s, _ := open(t, Config{Endpoints: []string{url}})
		s.lookup = func(context.Context, string) ([]string, error) {
			return []string{ipv6, "127.0.0.1"}, nil
		}
		var ipv4Err error
		s.probeDial = func(_ context.Context, _, where string) error {
			if strings.Contains(where, ipv6) {
				return ipv6Err
			}
			return ipv4Err
		}
		for range 2 { // the second check uses the cache
			checked := make(chan error)
			s.CheckProbe(url, func(err error) { checked <- err })
			err := <-checked
			if (err == nil) != seen || err != nil && !strings.Contains(err.Error(), ipv6) {
				t.Errorf("%v: the check returns %v", ipv6Err, err)
			}
		}
		ipv4Err = syscall.ECONNREFUSED
		refused := make(chan bool)
		s.Probe(url, func(is bool) { refused <- is })
		got := <-refused
		if got != seen {
			t.Errorf("%v: the stop is seen: %v", ipv6Err, got)
		}
	}
}
