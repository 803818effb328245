// Package listen opens the client sockets, and shares one port between HTTP/1 and HTTP/2, with or
// without TLS. Its callers implement the protocols. It also opens Unix sockets, and groups client
// addresses for fair queuing.
//
// Each connection is classified in its own goroutine, within a timeout. The package is safe for
// concurrent use.
package listen

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"syscall"
)

// Options are the options of a listening socket.
type Options struct {
	// ReusePort and ReuseAddress set SO_REUSEPORT and SO_REUSEADDR.
	ReusePort, ReuseAddress bool
	// Pool, unless nil, keeps the socket, and may have it already.
	Pool *Pool
}

// Open listens on a URL: TCP for http and https, and a Unix socket for unix and unixs. It replaces
// a stale socket file, but not one that is in use.
func Open(u url.URL, o Options) (net.Listener, error) {
	if o.Pool != nil {
		return o.Pool.open(u, o)
	}
	return openSocket(u, o)
}

func openSocket(u url.URL, o Options) (net.Listener, error) {
	switch u.Scheme {
	case "http", "https":
		c := net.ListenConfig{}
		if o.ReusePort || o.ReuseAddress {
			c.Control = func(_, _ string, raw syscall.RawConn) error { return o.set(raw) }
		}
		return c.Listen(context.Background(), "tcp", u.Host)
	case "unix", "unixs":
		return UnixSocket(SocketPath(u))
	}
	return nil, fmt.Errorf("scheme of %s must be http, https, unix or unixs", u.String())
}

// Address returns the address that Open binds. URLs with the same address share a listener.
func Address(u url.URL) string {
	if u.Scheme == "unix" || u.Scheme == "unixs" {
		return "unix:" + SocketPath(u)
	}
	return "tcp:" + u.Host
}

// FormatURLs formats URLs as strings.
func FormatURLs(urls []url.URL) (texts []string) {
	for i := range urls {
		texts = append(texts, urls[i].String())
	}
	return texts
}

// Resolve resolves a host and port to a TCP address.
func Resolve(hostPort string) (string, error) {
	a, err := net.ResolveTCPAddr("tcp", hostPort)
	if err != nil {
		return "", err
	}
	return a.String(), nil
}

// RequiresTLS reports whether a URL requires TLS.
func RequiresTLS(u url.URL) bool { return u.Scheme == "https" || u.Scheme == "unixs" }

// SocketPath is the file of a unix URL: unix:///dir/file, unix:file, or etcd's unix://file:0.
func SocketPath(u url.URL) string {
	if u.Opaque != "" {
		return u.Opaque
	}
	return u.Host + u.Path
}

// InProcess reports whether a is the address of a listener or connection that only this process can
// reach.
func InProcess(a net.Addr) bool { return a != nil && a.Network() == "bufconn" }
