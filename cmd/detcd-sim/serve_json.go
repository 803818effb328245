//go:build !wasm && !detcd_simonly

package main

import (
	"context"
	"fmt"
	"log"
	"math"
	"net"
	"net/http"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/apiserver/web"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/frontend"
)

// serveJSON serves one HTTP connection with the server's own gateway. Its calls use one simulated
// connection. The two connections close together, so the client sees the simulated faults.
func serveJSON(client, member net.Conn) {
	if err := bridge(client, member); err != nil {
		log.Print("detcd-sim: cannot serve JSON: ", err)
	}
}

func bridge(client, member net.Conn) error {
	inner, outer := newConnListener(coupledConn{member, client}), newConnListener(client)
	defer inner.Close()
	conn, err := grpc.NewClient("passthrough:///member",
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithIdleTimeout(0),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			return inner.Accept()
		}))
	if err != nil {
		return err
	}
	defer conn.Close()
	gateway, err := web.NewGateway(conn, frontend.MessageBytes(call.DefaultLimits()))
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle("/", gateway)
	mux.HandleFunc("GET /version", serveVersion)
	mux.Handle("GET /health", healthHandler(pb.NewKVClient(conn)))
	mux.Handle("GET /readyz", probeHandler(pb.NewKVClient(conn), false))
	mux.Handle("GET /livez", probeHandler(pb.NewKVClient(conn), true))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}
	_ = server.Serve(outer) // it returns when the connection is closed
	return nil
}

// serveVersion is for clients that choose the API's path by the version.
func serveVersion(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"etcdserver":%q,"etcdcluster":%q,"storage":%q}`,
		call.Version, node.ClusterVersion, call.StorageVersion)
}

// healthHandler checks a member by a linearizable read. A denied read shows that it serves.
func healthHandler(kv pb.KVClient) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, err := kv.Range(r.Context(), &pb.RangeRequest{Key: []byte("health")})
		if status.Code(err) == codes.Unavailable {
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprintf(w, `{"health":"false","reason":%q}`, status.Convert(err).Message())
			return
		}
		fmt.Fprint(w, `{"health":"true","reason":""}`)
	}
}

// probeHandler serves /readyz by a linearizable read, or /livez by a serializable one.
func probeHandler(kv pb.KVClient, serializable bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		read := &pb.RangeRequest{Key: []byte("health"), Serializable: serializable}
		_, err := kv.Range(r.Context(), read)
		if status.Code(err) == codes.Unavailable {
			http.Error(w, status.Convert(err).Message(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	}
}

// coupledConn closes another connection when it fails or is closed. It does so before it reports a
// failure, so that the gateway cannot turn a lost connection into a response.
type coupledConn struct {
	net.Conn
	other net.Conn
}

func (c coupledConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		c.other.Close()
	}
	return n, err
}

func (c coupledConn) Close() error {
	c.other.Close()
	return c.Conn.Close()
}

// connListener accepts one connection. The next Accept fails once that is closed.
type connListener struct {
	net.Conn
	accepted sync.Once
	closed   context.Context
	close    context.CancelFunc
}

func newConnListener(c net.Conn) *connListener {
	l := &connListener{Conn: c}
	l.closed, l.close = context.WithCancel(context.Background())
	return l
}

func (l *connListener) Accept() (conn net.Conn, _ error) {
	l.accepted.Do(func() { conn = l })
	if conn == nil {
		<-l.closed.Done()
		return nil, net.ErrClosed
	}
	return conn, nil
}

func (l *connListener) Addr() net.Addr { return l.LocalAddr() }

func (l *connListener) Close() error {
	l.close()
	return l.Conn.Close()
}
