package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"

	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/tls"
)

// address is a parsed peer URL.
type address struct {
	network string // tcp or unix
	address string // host:port, or a path
	host    string // the name that the certificate must have
	useTLS  bool
}

// parseURL parses an http, https, unix or unixs peer URL. As in etcd, a socket's file name is
// everything after unix://, both host and path.
func parseURL(raw string) (address, error) {
	u, err := url.Parse(raw)
	if err != nil {
		return address{}, fmt.Errorf("peer URL: %w", err)
	}
	switch u.Scheme {
	case "http", "https":
		if u.Port() == "" {
			return address{}, fmt.Errorf("peer URL %q has no port", raw)
		}
		return address{network: "tcp", address: u.Host, host: u.Hostname(), useTLS: u.Scheme == "https"}, nil
	case "unix", "unixs":
		return address{network: "unix", address: u.Host + u.Path, host: u.Hostname(), useTLS: u.Scheme == "unixs"}, nil
	}
	return address{}, fmt.Errorf("peer URL %q: scheme must be http, https, unix or unixs", raw)
}

var errNoTLS = errors.New("the URL requires TLS, but no certificates are configured")

// dialURL connects to a peer URL, TLS handshake included.
func dialURL(ctx context.Context, raw string, credentials *tls.Credentials) (net.Conn, error) {
	return dialFrom(ctx, nil, raw, credentials)
}

// dialFrom is dialURL from a local address. If local is nil, the system chooses one.
func dialFrom(ctx context.Context, local net.IP, raw string, credentials *tls.Credentials) (net.Conn, error) {
	a, err := parseURL(raw)
	if err != nil {
		return nil, err
	}
	if a.useTLS && credentials == nil {
		return nil, fmt.Errorf("dial %s: %w", raw, errNoTLS)
	}
	var d net.Dialer
	if local != nil && a.network == "tcp" {
		d.LocalAddr = &net.TCPAddr{IP: local}
	}
	conn, err := d.DialContext(ctx, a.network, a.address)
	if err != nil {
		return nil, err
	}
	tune(conn)
	if !a.useTLS {
		return conn, nil
	}
	tlsConn, err := credentials.Client(ctx, &corkedConn{Conn: conn}, a.host)
	if err != nil {
		_ = conn.Close()
		return nil, &postConnectError{fmt.Errorf("TLS handshake with %s: %w", raw, err)}
	}
	return tlsConn, nil
}

// Listen opens a listener for each peer URL, with TLS for https and unixs. On an error, it closes
// them all.
func Listen(urls []string, credentials *tls.Credentials, options listen.Options) (listeners []net.Listener, err error) {
	defer func() {
		if err != nil {
			for _, l := range listeners {
				_ = l.Close()
			}
			listeners = nil
		}
	}()
	for _, raw := range urls {
		a, err := parseURL(raw)
		if err != nil {
			return listeners, err
		}
		if a.useTLS && credentials == nil {
			return listeners, fmt.Errorf("listen on %s: %w", raw, errNoTLS)
		}
		l, err := a.listen(options)
		if err != nil {
			return listeners, fmt.Errorf("listen on %s: %w", raw, err)
		}
		l = tuningListener{l}
		if a.useTLS {
			l = credentials.Listener(corkingListener{l})
		}
		listeners = append(listeners, l)
	}
	return listeners, nil
}

func (a address) listen(options listen.Options) (net.Listener, error) {
	if a.network == "unix" {
		return listen.Open(url.URL{Scheme: "unix", Path: a.address}, options)
	}
	return listen.Open(url.URL{Scheme: "http", Host: a.address}, options)
}

type tuningListener struct{ net.Listener }

func (l tuningListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		tune(conn)
	}
	return conn, err
}
