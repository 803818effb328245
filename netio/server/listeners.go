package server

import (
	"errors"
	"fmt"
	"net"
	"net/url"

	"github.com/detcd/detcd/netio/apiserver"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/tls"
)

// listener is a client socket and the traffic that it serves.
type listener struct {
	net.Listener
	traffic   apiserver.Traffic
	secure    bool // serves TLS
	plain     bool
	accepting bool // the API server owns it, and will close it
}

// url returns the listener's client URL.
func (l *listener) url() string {
	u := url.URL{Scheme: "http", Host: l.Addr().String()}
	if l.secure && !l.plain {
		u.Scheme = "https"
	}
	if l.Addr().Network() == "unix" {
		u = url.URL{Scheme: "unix", Path: l.Addr().String()}
	}
	return u.String()
}

// inProcess reports whether only this process can reach the listener.
func (l *listener) inProcess() bool { return listen.InProcess(l.Addr()) }

func listenOptions(c *config.Member, pool *listen.Pool) listen.Options {
	return listen.Options{ReusePort: c.ReusePort, ReuseAddress: c.ReuseAddress, Pool: pool}
}

// openListeners opens a socket for each configured address, without accepting connections yet. http
// and https URLs with the same address share a socket.
func openListeners(c *config.Member, pool *listen.Pool) (_ []listener, err error) {
	var listeners []listener
	defer func() {
		if err != nil {
			for _, l := range listeners {
				err = errors.Join(err, l.Close())
			}
		}
	}()
	indexByAddr := map[string]int{}
	open := func(urls []url.URL, t apiserver.Traffic) error {
		for _, u := range urls {
			key := fmt.Sprint(t, listen.Address(u))
			i, ok := indexByAddr[key]
			if !ok {
				l, err := listen.Open(u, listenOptions(c, pool))
				if err != nil {
					return err
				}
				i = len(listeners)
				indexByAddr[key] = i
				listeners = append(listeners, listener{Listener: l, traffic: t})
			}
			if !listen.RequiresTLS(u) {
				listeners[i].plain = true
				continue
			}
			certMissing := !tls.CanListen(&c.ClientTLS)
			if certMissing && t == apiserver.Metrics {
				return errors.New("client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url")
			}
			if certMissing {
				return fmt.Errorf("TLS key/cert (--cert-file, --key-file) must be provided for client url %s with HTTPS scheme", u.String())
			}
			listeners[i].secure = true
		}
		return nil
	}
	clientTraffic := apiserver.All
	if len(c.ListenClientHTTPURLs) > 0 {
		clientTraffic = apiserver.GRPC
	}
	if err := open(c.ListenClientURLs, clientTraffic); err != nil {
		return nil, err
	}
	if err := open(c.ListenClientHTTPURLs, apiserver.HTTP); err != nil {
		return nil, err
	}
	if err := open(c.ListenMetricsURLs, apiserver.Metrics); err != nil {
		return nil, err
	}
	for _, l := range pool.LendGiven() {
		listeners = append(listeners, listener{Listener: l, traffic: apiserver.All, plain: true})
	}
	return listeners, nil
}
