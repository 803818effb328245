// Package shadowsource implements port.Source, a shadow's client of its source cluster. It uses
// plain gRPC clients of etcd's API. clientv3 would choose endpoints, retry calls and resume
// watches, which node/shadow must decide.
//
// Connections are dialed on first use.
//
// Concurrency: the port's methods are called on the member's event loop, and do all blocking work
// in goroutines. Any goroutine may call Close.
package shadowsource

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/node/port"
)

// Config holds the source's endpoints and the shadow's credentials.
type Config struct {
	// Endpoints are the client URLs of the source's members.
	Endpoints []string
	// TLS is for the endpoints with https or unixs.
	TLS config.TLS
	// User, unless empty, logs in with the password in PasswordFile, which is reread at each login.
	User, PasswordFile string
	// Scratch creates a temporary file that is deleted when it is closed or the process exits.
	Scratch func() (port.File, error)
	// InTurn schedules a function on the member's event loop. It does not block.
	InTurn func(func())
	Logger port.Logger
}

// Source implements port.Source.
type Source struct {
	config    Config
	endpoints map[string]*endpoint
	ctx       context.Context
	cancel    context.CancelFunc
	// reachedAt maps HOST:PORT to the time at which it last passed CheckProbe.
	reachedAt sync.Map
	// Tests replace the resolver and the dialer of the probes.
	lookup    func(ctx context.Context, host string) ([]string, error)
	probeDial func(ctx context.Context, network, addr string) error
	// Tests lower these limits.
	spoolLimits          spoolLimits
	stallTimeout         time.Duration
	maxUnfragmentedBytes int
}

var _ port.Source = (*Source)(nil)

// Open validates the configuration and reads its files. Its errors contain no secrets.
func Open(c Config) (*Source, error) {
	s := &Source{config: c, endpoints: map[string]*endpoint{},
		lookup: net.DefaultResolver.LookupHost, probeDial: probeDial,
		spoolLimits: defaultSpoolLimits, stallTimeout: snapshotStallTimeout, maxUnfragmentedBytes: maxUnfragmentedBytes}
	credentials, err := tls.Open(c.TLS, c.Logger)
	if err != nil {
		return nil, err
	}
	if c.User != "" {
		if _, err := readPassword(c.PasswordFile); err != nil {
			return nil, err
		}
	}
	secure := false
	for i, url := range c.Endpoints {
		addr, err := parseAddress(url)
		if err != nil {
			return nil, fmt.Errorf("URL number %d %w", i+1, err)
		}
		if s.endpoints[url] != nil {
			return nil, fmt.Errorf("%s is listed twice", url)
		}
		auth := newAuthenticator(c.User, c.PasswordFile)
		s.endpoints[url] = &endpoint{address: addr, tls: credentials, auth: auth}
		secure = secure || addr.secure
	}
	for url, e := range s.endpoints {
		for _, other := range c.Endpoints {
			if other != url {
				e.auth.others = append(e.auth.others, s.endpoints[other])
			}
		}
	}
	if !secure && (c.TLS.CertFile != "" || c.TLS.TrustedCAFile != "") {
		return nil, errors.New("certificates are configured, but no URL uses TLS: use https://")
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// Close closes all connections and temporary files. Calls in flight fail, and later ones fail
// without dialing. It is idempotent.
func (s *Source) Close() {
	s.cancel()
	for _, e := range s.endpoints {
		e.close()
	}
}

// call runs do with an endpoint's connection, and a context that carries the token.
func (s *Source) call(ctx context.Context, url string, do callFunc) error {
	e := s.endpoints[url]
	if e == nil {
		return errors.New("the endpoint is not in this member's --follow")
	}
	conn, err := e.connection()
	if err != nil {
		return err
	}
	return e.auth.callWithToken(ctx, conn, do)
}

// callFunc makes one call to the source.
type callFunc func(context.Context, *grpc.ClientConn) error

// hashKVTimeout is long, as HashKV makes the source read all its data.
const hashKVTimeout = 5 * time.Minute

// Ask implements port.Source.
func (s *Source) Ask(url string, request proto.Message, done func(proto.Message, error)) {
	timeout := port.SourceTimeout
	if _, isHashKV := request.(*pb.HashKVRequest); isHashKV {
		timeout = hashKVTimeout
	}
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	go func() {
		defer cancel()
		method, response, needsLeader := methodOf(request)
		err := s.call(ctx, url, func(ctx context.Context, conn *grpc.ClientConn) error {
			if response == nil {
				return fmt.Errorf("a shadow does not send a %T", request)
			}
			if needsLeader {
				ctx = requireLeader(ctx)
			}
			return conn.Invoke(ctx, method, request, response)
		})
		if err != nil {
			response = nil
		}
		s.config.InTurn(func() { done(response, err) })
	}()
}

// methodOf returns a request's gRPC method, an empty response, and whether it needs a leader.
func methodOf(request proto.Message) (method string, response proto.Message, needsLeader bool) {
	switch r := request.(type) {
	case *pb.RangeRequest:
		return pb.KV_Range_FullMethodName, &pb.RangeResponse{}, !r.GetSerializable()
	case *pb.StatusRequest:
		return pb.Maintenance_Status_FullMethodName, &pb.StatusResponse{}, false
	case *pb.MemberListRequest:
		return pb.Cluster_MemberList_FullMethodName, &pb.MemberListResponse{}, r.GetLinearizable()
	case *pb.AlarmRequest:
		return pb.Maintenance_Alarm_FullMethodName, &pb.AlarmResponse{}, true
	case *pb.HashKVRequest:
		return pb.Maintenance_HashKV_FullMethodName, &pb.HashKVResponse{}, false
	case *pb.LeaseLeasesRequest:
		return pb.Lease_LeaseLeases_FullMethodName, &pb.LeaseLeasesResponse{}, true
	case *pb.LeaseTimeToLiveRequest:
		return pb.Lease_LeaseTimeToLive_FullMethodName, &pb.LeaseTimeToLiveResponse{}, true
	case *pb.LeaseRevokeRequest:
		if r.GetID() == 0 { // no lease has this id, so the source stays unchanged
			return pb.Lease_LeaseRevoke_FullMethodName, &pb.LeaseRevokeResponse{}, true
		}
	case *pb.AuthenticateRequest:
		if r.GetName() == "" { // no user has this name
			return pb.Auth_Authenticate_FullMethodName, &pb.AuthenticateResponse{}, true
		}
	case *pb.AuthStatusRequest:
		return pb.Auth_AuthStatus_FullMethodName, &pb.AuthStatusResponse{}, true
	}
	return "", nil, false
}

// requireLeader makes a member without a leader fail the call, so that another is tried
// immediately.
func requireLeader(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx,
		rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
}
