package shadowsource

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/detcd/detcd/node/port"
)

// Probe implements port.Source. Promotion depends on its result, so it reports a refusal only if
// every address of the host refuses. DNS failures, timeouts and unreachable hosts do not count.
func (s *Source) Probe(url string, done func(refused bool)) {
	go func() {
		ctx, cancel := context.WithTimeout(s.ctx, port.SourceTimeout)
		defer cancel()
		e := s.endpoints[url]
		refused := e != nil && ctx.Err() == nil && s.refuses(ctx, e.address)
		s.config.InTurn(func() { done(refused) })
	}()
}

func (s *Source) refuses(ctx context.Context, a address) bool {
	if a.network == "unix" {
		err := s.probeDial(ctx, a.network, a.addr)
		return isRefusal(err) || errors.Is(err, fs.ErrNotExist)
	}
	_, portNumber, _ := net.SplitHostPort(a.addr)
	hosts, err := s.lookup(ctx, a.host)
	return err == nil && s.allRefuse(ctx, hosts, portNumber)
}

// allRefuse dials each address separately, as dialing the name returns only the first error. It
// skips addresses that this machine cannot use at all.
func (s *Source) allRefuse(ctx context.Context, hosts []string, portNumber string) (refused bool) {
	for _, host := range hosts {
		switch err := s.probeDial(ctx, "tcp", net.JoinHostPort(host, portNumber)); {
		case isRefusal(err):
			refused = true
		case !isUnusable(host, err):
			return false
		}
	}
	return refused
}

// CheckProbe reports why Probe would not see a running member stop. Requests need only one working
// address of a host name, but Probe needs a refusal from each.
func (s *Source) CheckProbe(url string, done func(error)) {
	go func() {
		err := s.checkAddresses(s.endpoints[url])
		s.config.InTurn(func() { done(err) })
	}()
}

// recheckInterval is how long an address counts as reachable. The promotion's preflight check calls
// CheckProbe each second, and etcd logs a warning for each connection that ends without a TLS
// handshake.
const recheckInterval = time.Minute

func (s *Source) checkAddresses(e *endpoint) error {
	if e == nil || e.network == "unix" {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, port.SourceTimeout)
	defer cancel()
	// The errors omit their causes, whose text can vary: each new text costs a Raft entry.
	hosts, err := s.lookup(ctx, e.host)
	if err != nil {
		return fmt.Errorf("the name %s does not resolve", e.host)
	}
	if len(hosts) == 1 {
		return nil // requests use it too
	}
	_, portNumber, _ := net.SplitHostPort(e.addr)
	for _, host := range slices.Sorted(slices.Values(hosts)) {
		addr := net.JoinHostPort(host, portNumber)
		if reachedAt, ok := s.reachedAt.Load(addr); ok && time.Since(reachedAt.(time.Time)) < recheckInterval {
			continue
		}
		err := s.probeDial(ctx, "tcp", addr)
		if err != nil && !isRefusal(err) && !isUnusable(host, err) {
			return fmt.Errorf("its address %s is unreachable", host)
		}
		s.reachedAt.Store(addr, time.Now())
	}
	return nil
}

// isUnusable recognizes an IPv6 address, such as localhost's ::1, where IPv6 is disabled.
func isUnusable(host string, err error) bool {
	ip := net.ParseIP(host)
	return ip.To4() == nil && (errors.Is(err, syscall.EADDRNOTAVAIL) ||
		errors.Is(err, syscall.EAFNOSUPPORT) || ip.IsLoopback() && errors.Is(err, syscall.ENETUNREACH))
}

func probeDial(ctx context.Context, network, addr string) error {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err == nil {
		_ = conn.Close() // only the dial matters
	}
	return err
}

func isRefusal(err error) bool {
	const windowsRefused = syscall.Errno(10061) // WSAECONNREFUSED
	return errors.Is(err, syscall.ECONNREFUSED) ||
		runtime.GOOS == "windows" && errors.Is(err, windowsRefused)
}
