package web

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/etcdserverpb/gw"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	electiongw "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb/gw"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	lockgw "go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb/gw"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/detcd/detcd/netio/apiserver/web/inspectgw"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/inspectpb"
)

// RegisterRoutes registers the routes of all API services, which it calls through conn. The mux
// tries them in reverse order, so the busiest are last.
func RegisterRoutes(ctx context.Context, mux *runtime.ServeMux, conn grpc.ClientConnInterface) error {
	return errors.Join(
		gw.RegisterMaintenanceHandlerClient(ctx, mux, pb.NewMaintenanceClient(conn)),
		gw.RegisterClusterHandlerClient(ctx, mux, pb.NewClusterClient(conn)),
		gw.RegisterAuthHandlerClient(ctx, mux, pb.NewAuthClient(conn)),
		lockgw.RegisterLockHandlerClient(ctx, mux, v3lockpb.NewLockClient(conn)),
		electiongw.RegisterElectionHandlerClient(ctx, mux, v3electionpb.NewElectionClient(conn)),
		inspectgw.RegisterInspectHandlerClient(ctx, mux, inspectpb.NewInspectClient(conn)),
		inspectgw.RegisterShadowHandlerClient(ctx, mux, inspectpb.NewShadowClient(conn)),
		inspectgw.RegisterBackupHandlerClient(ctx, mux, inspectpb.NewBackupClient(conn)),
		gw.RegisterWatchHandlerClient(ctx, mux, pb.NewWatchClient(conn)),
		gw.RegisterLeaseHandlerClient(ctx, mux, pb.NewLeaseClient(conn)),
		gw.RegisterKVHandlerClient(ctx, mux, pb.NewKVClient(conn)),
	)
}

// newGateway serves the API as JSON under /v3/. It converts requests to in-process gRPC calls, so
// that no logic is duplicated. Streams are also available as websockets.
func (s *Server) newGateway() (http.Handler, error) {
	mux := runtime.NewServeMux(
		runtime.WithMarshalerOption(runtime.MIMEWildcard, new(jsonMarshaler)),
		runtime.WithForwardResponseRewriter(transcoded),
		// A Grpc-Metadata-NAME header can set any metadata. That is safe, as a gRPC client could
		// set it too.
		runtime.WithIncomingHeaderMatcher(runtime.LegacyHeaderMatcher),
		runtime.WithMetadata(func(_ context.Context, r *http.Request) metadata.MD { return tokenMetadata(r) }),
		runtime.WithErrorHandler(writeError),
		runtime.WithStreamErrorHandler(streamError),
	)
	if err := RegisterRoutes(context.Background(), mux, s.grpc); err != nil {
		return nil, err
	}
	return s.withWebsockets(s.withBodyLimits(mux)), nil
}

// NewGateway returns the /v3/ routes for a member that is reached through conn, such as a simulated
// one. messageBytes is that member's request limit.
func NewGateway(conn GRPC, messageBytes int) (http.Handler, error) {
	s := &Server{
		config: Config{Member: config.Default(), MessageBytes: messageBytes},
		log:    zap.NewNop(), grpc: conn, shutdownCtx: context.Background(),
	}
	gateway, err := s.newGateway()
	if err != nil {
		return nil, err
	}
	return s.withAccessControl(gateway), nil
}

// tokenMetadata extracts the token from `Authorization: TOKEN` or `Authorization: Bearer TOKEN`.
// The library also forwards the header itself, but the services prefer this field.
func tokenMetadata(r *http.Request) metadata.MD {
	token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	for _, c := range []byte(token) {
		if c < ' ' || c > '~' { // gRPC would refuse the whole call
			return nil
		}
	}
	if token == "" {
		return nil
	}
	return metadata.Pairs(rpctypes.TokenFieldNameGRPC, token)
}

// withBodyLimits limits the size, memory and stall time of requests. See requestBody.
func (s *Server) withBodyLimits(next http.Handler) http.Handler {
	limit := jsonSizeFactor * int64(s.config.MessageBytes)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r, memory := s.newDelivery(w, r, limit)
		defer memory.delivery.Close()
		r, body := newRequestBody(w, r, limit)
		defer body.cancel()
		body.memory = memory
		body.maxOps = max(int(s.config.MaxTxnOps), minOpsLimit)
		if !memory.reserveHeader(r) {
			writeError(r.Context(), nil, nil, w, r, core.ErrNotProposable)
			return
		}
		w = meteredWriter{w, memory.delivery}
		if conn, ok := r.Context().Value(connKey{}).(net.Conn); ok && r.ProtoMajor == 1 {
			listen.LimitUnsent(conn) // or a slow reader would seem stalled while megabytes drain
		}
		if !streamingRoutes[r.URL.Path] {
			next.ServeHTTP(w, r)
			return
		}
		body.streaming = true
		if r.ProtoMajor > 1 { // HTTP/2 is always full duplex
			next.ServeHTTP(w, r)
			return
		}
		dw := newDuplexWriter(w, body)
		next.ServeHTTP(dw, r)
		dw.end()
	})
}
