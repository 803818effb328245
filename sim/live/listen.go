package live

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/detcd/detcd/sim/cluster"
)

// Listen gives the host a loopback port for each member, from firstPort on, or free ones if that is
// 0. These become its Endpoints. Later calls do nothing. Real sockets do not work in a bubble.
func (h *Host) Listen(firstPort int) (err error) {
	running := h.cluster.do(func() {
		if !h.listening {
			err = h.listen(firstPort)
			h.listening = err == nil
		}
	})
	if !running {
		return ErrClosed
	}
	return err
}

func (h *Host) listen(firstPort int) error {
	for i, member := range h.cluster.sim.Replicas {
		port := 0
		if firstPort != 0 {
			port = firstPort + i
		}
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			return err
		}
		h.cluster.closers = append(h.cluster.closers, l)
		h.endpoints[i] = l.Addr().String()
		go h.accept(l, member)
	}
	return nil
}

func (h *Host) accept(l net.Listener, member *cluster.Replica) {
	for {
		socket, err := l.Accept()
		if err == nil {
			go h.forward(socket, member)
			continue
		}
		// Other errors are transient, such as a lack of file descriptors.
		if errors.Is(err, net.ErrClosed) ||
			h.cluster.sleep(context.Background(), pollInterval) != nil {
			return
		}
	}
}

// forward joins a socket to a simulated connection. A member that is down thus accepts and closes,
// as it would behind a load balancer.
func (h *Host) forward(socket net.Conn, member *cluster.Replica) {
	defer socket.Close()
	inner, err := h.dial(context.Background(), member)
	if err != nil {
		return
	}
	defer inner.Close()
	client := peekedConn{socket, bufio.NewReader(socket)}
	if serve := h.cluster.config.HTTP1; serve != nil && !client.isHTTP2() {
		serve(client, inner)
		return
	}
	go func() {
		defer inner.Close()
		_, _ = io.Copy(inner, client) // any error just ends the connection
	}()
	_, _ = io.Copy(socket, inner)
}

// peekedConn is a socket whose first bytes can be inspected.
type peekedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c peekedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }

func (c peekedConn) isHTTP2() bool {
	const preface = "PRI "
	start, _ := c.reader.Peek(len(preface)) // the next Read repeats an error
	return string(start) == preface
}
