package main

import (
	"io"
	"net"
	"sync/atomic"
	"time"
)

// balancer stands in for a Kubernetes Service: it chooses a backend for each TCP connection. It
// ignores readiness, as a kubelet takes about as long as a trial to report a change.
type balancer struct {
	backends []string
	unpinned atomic.Bool
	// turns starts at the sick member, so that a client's first reconnect is the unlucky one.
	turns atomic.Int64
}

// dialBalanced returns clientv3 behind a balancer, which lasts until the process exits.
func dialBalanced(endpoints []string) (grayClient, func(), error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, err
	}
	b := &balancer{backends: endpoints}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go b.forward(conn)
		}
	}()
	client, _, err := dialStock([]string{listener.Addr().String()})
	return client, func() { b.unpinned.Store(true) }, err
}

// forward relays a connection to the next backend that accepts it, until either side closes.
func (b *balancer) forward(client net.Conn) {
	defer client.Close()
	for range b.backends {
		backend, err := net.DialTimeout("tcp", b.next(), time.Second)
		if err != nil {
			continue
		}
		go func() {
			defer backend.Close()
			_, _ = io.Copy(backend, client)
		}()
		_, _ = io.Copy(client, backend)
		return
	}
}

func (b *balancer) next() string {
	if !b.unpinned.Load() {
		return b.backends[0]
	}
	turn := int(b.turns.Add(1) - 1)
	return b.backends[turn%len(b.backends)]
}
