package source

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"runtime"
	"syscall"

	"github.com/detcd/detcd/node/port"
)

// Probe implements port.Source. A promotion rests on its answer, so whatever is not a refusal at
// each address of the host is none: a name that is not found, a timeout, a host without a route.
func (s *Source) Probe(url string, done func(refused bool)) {
	go func() {
		ctx, cancel := context.WithTimeout(s.ctx, port.SourcePatience)
		defer cancel()
		e := s.endpoints[url]
		refused := e != nil && ctx.Err() == nil && e.refuses(ctx)
		s.config.InTurn(func() { done(refused) })
	}()
}

func (a address) refuses(ctx context.Context) bool {
	if a.network == "unix" {
		err := knock(ctx, a.network, a.where)
		return isRefusal(err) || errors.Is(err, fs.ErrNotExist)
	}
	_, number, _ := net.SplitHostPort(a.where)
	hosts, err := net.DefaultResolver.LookupHost(ctx, a.host)
	return err == nil && allRefuse(ctx, hosts, number)
}

// allRefuse dials each by itself: a dial of the name would tell the first one's error alone.
// It skips addresses that this machine cannot use at all.
func allRefuse(ctx context.Context, hosts []string, number string) (refused bool) {
	for _, host := range hosts {
		switch err := knock(ctx, "tcp", net.JoinHostPort(host, number)); {
		case isRefusal(err):
			refused = true
		case !isUnusable(host, err):
			return false
		}
	}
	return refused
}

// isUnusable recognizes an IPv6 address, such as localhost's ::1, where IPv6 is disabled.
func isUnusable(host string, err error) bool {
	ip := net.ParseIP(host)
	return ip.To4() == nil && (errors.Is(err, syscall.EADDRNOTAVAIL) ||
		errors.Is(err, syscall.EAFNOSUPPORT) || ip.IsLoopback() && errors.Is(err, syscall.ENETUNREACH))
}

func knock(ctx context.Context, network, where string) error {
	conn, err := new(net.Dialer).DialContext(ctx, network, where)
	if err == nil {
		_ = conn.Close() // it has answered, which is all that counts
	}
	return err
}

func isRefusal(err error) bool {
	const windowsRefused = syscall.Errno(10061) // WSAECONNREFUSED
	return errors.Is(err, syscall.ECONNREFUSED) ||
		runtime.GOOS == "windows" && errors.Is(err, windowsRefused)
}
