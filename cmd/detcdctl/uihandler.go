package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"io"
	"net/http"
	"sync/atomic"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/etcdserverpb/gw"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/apiserver/apijson"
	"github.com/detcd/detcd/netio/apiserver/web/inspectgw"
	"github.com/detcd/detcd/netio/ui"
	"github.com/detcd/detcd/node/inspectpb"
)

// uiRoutes are the calls that the web UI makes, with their request types. A session gets no others.
var uiRoutes = map[string]proto.Message{
	"auth/authenticate":   &pb.AuthenticateRequest{},
	"auth/role/get":       &pb.AuthRoleGetRequest{},
	"auth/role/list":      &pb.AuthRoleListRequest{},
	"auth/status":         &pb.AuthStatusRequest{},
	"auth/user/get":       &pb.AuthUserGetRequest{},
	"auth/user/list":      &pb.AuthUserListRequest{},
	"cluster/member/list": &pb.MemberListRequest{},
	"detcd/activity":      &inspectpb.ActivityRequest{},
	"detcd/find":          &inspectpb.FindRequest{},
	"detcd/history":       &inspectpb.HistoryRequest{},
	"detcd/usage":         &inspectpb.UsageRequest{},
	"kv/range":            &pb.RangeRequest{},
	"kv/txn":              &pb.TxnRequest{},
	"lease/leases":        &pb.LeaseLeasesRequest{},
	"lease/timetolive":    &pb.LeaseTimeToLiveRequest{},
	"maintenance/status":  &pb.StatusRequest{},
	"watch":               &pb.WatchRequest{},
}

// maxUIRequestBytes is far above the JSON of the largest value that members usually accept.
const maxUIRequestBytes = 64 << 20

// newUIHandler serves the web UI and its calls to one browser: the first that opens /TICKET/ui/.
// That browser gets a cookie, and is redirected below a secret path. Browsers send a host's cookies
// to all its ports, so the path keeps the cookie from other local servers.
func newUIHandler(host, ticket string, servers grpc.ClientConnInterface) (http.Handler, error) {
	pages, err := newUIPages(servers)
	if err != nil {
		return nil, err
	}
	root := "/" + rand.Text()
	session := &http.Cookie{Name: "session", Value: rand.Text(), Path: root,
		HttpOnly: true, SameSite: http.SameSiteLaxMode}
	const taken = "This URL is in use by another browser, or was opened before. " +
		"Run the command again for a new one."
	var redeemed atomic.Bool
	mux := http.NewServeMux()
	mux.HandleFunc("GET /"+ticket+ui.Path+"{$}", func(w http.ResponseWriter, r *http.Request) {
		if redeemed.Swap(true) {
			http.Error(w, taken, http.StatusForbidden)
			return
		}
		http.SetCookie(w, session)
		target := *r.URL
		target.Path = root + ui.Path
		http.Redirect(w, r, target.RequestURI(), http.StatusSeeOther)
	})
	mux.HandleFunc(root+"/", func(w http.ResponseWriter, r *http.Request) {
		c, err := r.Cookie(session.Name)
		if err != nil || subtle.ConstantTimeCompare([]byte(c.Value), []byte(session.Value)) == 0 {
			http.Error(w, taken, http.StatusForbidden)
			return
		}
		http.StripPrefix(root, pages).ServeHTTP(w, r)
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		origin := r.Header.Get("Origin")
		if r.Host != host || origin != "http://"+host && (origin != "" || r.Method == http.MethodPost) {
			http.Error(w, "Cross-origin requests are not allowed.", http.StatusForbidden)
			return
		}
		mux.ServeHTTP(w, r)
	}), nil
}

// newUIPages serves the web UI's files and uiRoutes.
func newUIPages(servers grpc.ClientConnInterface) (http.Handler, error) {
	gateway := runtime.NewServeMux(
		runtime.WithMarshalerOption(runtime.MIMEWildcard,
			&runtime.JSONPb{MarshalOptions: protojson.MarshalOptions{UseProtoNames: true}}),
		runtime.WithIncomingHeaderMatcher(func(string) (string, bool) { return "", false }),
		runtime.WithMetadata(func(_ context.Context, r *http.Request) metadata.MD {
			if t := r.Header.Get("Authorization"); t != "" { // the user has logged in to the web UI
				return metadata.Pairs(rpctypes.TokenFieldNameGRPC, t)
			}
			return nil
		}),
	)
	mux := http.NewServeMux()
	mux.Handle(ui.Path, ui.Handler())
	for route, request := range uiRoutes {
		mux.Handle("POST /v3/"+route, requireRequest(request, gateway))
	}
	ctx := context.Background()
	return mux, errors.Join(
		gw.RegisterKVHandlerClient(ctx, gateway, pb.NewKVClient(servers)),
		gw.RegisterWatchHandlerClient(ctx, gateway, pb.NewWatchClient(servers)),
		gw.RegisterLeaseHandlerClient(ctx, gateway, pb.NewLeaseClient(servers)),
		gw.RegisterClusterHandlerClient(ctx, gateway, pb.NewClusterClient(servers)),
		gw.RegisterMaintenanceHandlerClient(ctx, gateway, pb.NewMaintenanceClient(servers)),
		gw.RegisterAuthHandlerClient(ctx, gateway, pb.NewAuthClient(servers)),
		inspectgw.RegisterInspectHandlerClient(ctx, gateway, inspectpb.NewInspectClient(servers)),
	)
}

// requireRequest refuses a body that is not exactly one message of request's type. The gateway
// library ignores surplus input, and reports no error for a watch that it cannot decode.
func requireRequest(request proto.Message, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxUIRequestBytes))
		if err == nil {
			err = apijson.Unmarshal(text, request.ProtoReflect().New().Interface())
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(text))
		next.ServeHTTP(w, r)
	})
}
