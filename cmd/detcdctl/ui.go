package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/ui"
	"github.com/detcd/detcd/node/inspectpb"
)

const uiHelp = `Serve the web UI on localhost until interrupted. It uses this command's certificates and user.
The printed URL works once: it starts a session for the browser that opens it.`

func (a *app) uiCommand() *cobra.Command {
	var port uint16
	c := &cobra.Command{
		Use:   "ui [options]",
		Short: "Serve the web UI on localhost",
		Long:  uiHelp,
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return a.ui(cmd, port) },
	}
	c.Flags().Uint16Var(&port, "port", 0, "`port` to listen on at 127.0.0.1 (0: any free port)")
	return c
}

func (a *app) ui(cmd *cobra.Command, port uint16) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	servers, err := a.newFailoverConn()
	if err != nil {
		return err
	}
	defer servers.close()
	l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(int(port))))
	if err != nil {
		return failure{exitError, err}
	}
	defer l.Close()
	ticket := rand.Text()
	handler, err := newUIHandler(l.Addr().String(), ticket, servers)
	if err != nil {
		return failure{exitError, err}
	}
	address := "http://" + l.Addr().String() + "/" + ticket + ui.Path
	if user := a.lentUser(); user != "" {
		address += "?user=" + url.QueryEscape(user)
	}
	if err := a.printer.Printf("%s\n", address); err != nil {
		return err
	}
	if a.terminal {
		fmt.Fprintln(a.stderr, "Open this URL in a browser. Press Ctrl-C to stop.")
	}
	server := &http.Server{Handler: handler, ReadHeaderTimeout: 10 * time.Second}
	return failure{exitError, server.Serve(l)}
}

// lentUser returns the user whose permissions the web UI has, or "" if that is unknown. The web UI
// needs the name to look up the ranges that it may watch.
func (a *app) lentUser() string {
	if a.global.token != "" {
		return ""
	}
	if a.global.user != "" {
		return a.userName()
	}
	secure := a.lastConfig.TLS
	if a.global.cert == "" || secure == nil || secure.GetClientCertificate == nil {
		return ""
	}
	pair, err := secure.GetClientCertificate(nil) // etcd's callback ignores its argument
	if err != nil || pair == nil || pair.Leaf == nil {
		return ""
	}
	return pair.Leaf.Subject.CommonName
}

// failoverConn has a connection to each endpoint. It uses one until that fails, so that the web UI
// shows a single member's view.
type failoverConn struct {
	clients []*clientv3.Client
	current atomic.Uint32
	reads   sync.Map // the *pendingRead in flight, as keys
}

// pendingRead is a call that selectEndpoint may cancel, to have it repeated at another endpoint.
type pendingRead struct {
	conn   *grpc.ClientConn
	cancel context.CancelFunc
}

// uiReads are the web UI's unary calls that have no effect, and so are safe to repeat.
var uiReads = []string{
	pb.Auth_AuthStatus_FullMethodName,
	pb.Auth_RoleGet_FullMethodName,
	pb.Auth_RoleList_FullMethodName,
	pb.Auth_UserGet_FullMethodName,
	pb.Auth_UserList_FullMethodName,
	pb.Cluster_MemberList_FullMethodName,
	pb.KV_Range_FullMethodName,
	pb.Lease_LeaseLeases_FullMethodName,
	pb.Lease_LeaseTimeToLive_FullMethodName,
	pb.Maintenance_Status_FullMethodName,
	inspectpb.Inspect_Activity_FullMethodName,
	inspectpb.Inspect_Find_FullMethodName,
	inspectpb.Inspect_History_FullMethodName,
	inspectpb.Inspect_Usage_FullMethodName,
}

func (a *app) newFailoverConn() (*failoverConn, error) {
	config, err := a.config()
	if err != nil {
		return nil, err
	}
	f := &failoverConn{}
	var lastErr error
	for _, endpoint := range config.Endpoints {
		single := diagnosticConfig(config, endpoint)
		// clientv3 raises gRPC's limit of 4 MiB only for its own calls.
		limit := grpc.MaxCallRecvMsgSize(cmp.Or(config.MaxCallRecvMsgSize, math.MaxInt32))
		single.DialOptions = append(single.DialOptions, grpc.WithDefaultCallOptions(limit))
		if !a.global.debug { // the web UI reports failures
			single.Logger = zap.NewNop()
		}
		c, err := dial(&single) // with a user, this logs in and needs a running server
		if err != nil {
			lastErr = err
			continue
		}
		f.clients = append(f.clients, c)
	}
	if len(f.clients) == 0 {
		return nil, lastErr
	}
	return f, nil
}

func (f *failoverConn) close() {
	for _, c := range f.clients {
		_ = c.Close()
	}
}

func (f *failoverConn) currentConn() (*grpc.ClientConn, uint32) {
	index := f.current.Load()
	return f.clients[int(index)%len(f.clients)].ActiveConnection(), index
}

// failoverTimeout limits how long the search for another endpoint delays an error.
const failoverTimeout = 2 * time.Second

// handleError fails over if the endpoint at index is unavailable, but only to one that responds:
// a member without quorum fails calls too, and may be the last that runs. handleError rewords
// gRPC's connection errors for the web UI.
func (f *failoverConn) handleError(ctx context.Context, index uint32, err error) error {
	c := f.clients[int(index)%len(f.clients)]
	if status.Code(err) == codes.Unavailable && len(f.clients) > 1 && f.current.Load() == index {
		ctx, cancel := context.WithTimeout(ctx, failoverTimeout)
		defer cancel()
		f.selectEndpoint(ctx, index+1, len(f.clients)-1)
	}
	reason, broken := connectionError(err)
	if !broken && !isConnectionLost(err) {
		return err
	}
	// A member that exits during the dial can fail the handshake with any error.
	if !strings.Contains(reason, "x509:") && !strings.Contains(reason, "tls:") {
		reason = "it is down or unreachable"
	}
	return status.Errorf(codes.Unavailable, "%s does not answer: %s", c.Endpoints()[0], reason)
}

// preferredEndpointHeadStart is how long selectEndpoint delays probing the other endpoints.
const preferredEndpointHeadStart = 300 * time.Millisecond

// selectEndpoint probes count endpoints from index on, and switches to the first that responds,
// preferring the one at index. Hung members keep their connections, and probing several in
// sequence would take too long.
func (f *failoverConn) selectEndpoint(ctx context.Context, index uint32, count int) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	var first sync.Once
	for i := range uint32(count) {
		wg.Go(func() {
			select {
			case <-time.After(time.Duration(min(i, 1)) * preferredEndpointHeadStart):
			case <-ctx.Done():
				return
			}
			conn := f.clients[int(index+i)%len(f.clients)].ActiveConnection()
			_, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
			// A rejection is a response too.
			if ctx.Err() == nil && status.Code(err) != codes.Unavailable {
				first.Do(func() { f.switchTo(index+i, conn) })
				cancel()
			}
		})
	}
	wg.Wait()
}

// switchTo makes the endpoint at index current, and moves the reads in flight to it. conn is its
// connection. The web UI awaits each response before it polls again, so a read that stayed at a
// hung member would freeze a view.
func (f *failoverConn) switchTo(index uint32, conn *grpc.ClientConn) {
	f.current.Store(index)
	for key := range f.reads.Range {
		if read := key.(*pendingRead); read.conn != conn {
			read.cancel()
		}
	}
}

// Invoke implements grpc.ClientConnInterface.
func (f *failoverConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	if method == pb.Maintenance_Status_FullMethodName && len(f.clients) > 1 {
		f.selectEndpoint(ctx, f.current.Load(), len(f.clients)) // the web UI polls Status
	}
	if slices.Contains(uiReads, method) {
		// The moves are limited, as an expensive read may slow down each member that it reaches.
		for range len(f.clients) - 1 {
			if moved, err := f.tryRead(ctx, method, args, reply, opts); !moved {
				return err
			}
		}
	}
	conn, index := f.currentConn()
	return f.handleError(ctx, index, conn.Invoke(ctx, method, args, reply, opts...))
}

// tryRead makes a call at the current endpoint. It reports whether switchTo has canceled it.
func (f *failoverConn) tryRead(
	ctx context.Context, method string, args, reply any, opts []grpc.CallOption,
) (moved bool, err error) {
	attempt, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, index := f.currentConn()
	read := &pendingRead{conn, cancel}
	f.reads.Store(read, nil)
	defer f.reads.Delete(read)
	err = conn.Invoke(attempt, method, args, reply, opts...)
	if err != nil && attempt.Err() != nil && ctx.Err() == nil {
		return true, nil
	}
	return false, f.handleError(ctx, index, err)
}

// NewStream implements grpc.ClientConnInterface.
func (f *failoverConn) NewStream(ctx context.Context, d *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	conn, index := f.currentConn()
	stream, err := conn.NewStream(ctx, d, method, opts...)
	return stream, f.handleError(ctx, index, err)
}
