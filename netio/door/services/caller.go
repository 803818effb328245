package services

import (
	"context"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"github.com/detcd/detcd/netio/door/rpcserver"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/statemachine"
)

// caller is who makes a call: whose token it shows, or else whom its certificate names.
func (srv *Server) caller(f fields, from *rpcserver.Peer) call.Caller {
	who := call.Caller{RequiresLeader: f.requiresLeader(), Token: f.token(), Address: from.Host}
	if who.Token != "" || !srv.config.ClientTLS.ClientCertAuth || from.TLS == nil {
		return who
	}
	if chains := from.TLS.State.VerifiedChains; len(chains) > 0 && chains[0][0].Subject.CommonName != "" {
		who.Caller = statemachine.Caller{User: chains[0][0].Subject.CommonName, AuthRevision: statemachine.Certified}
	}
	return who
}

// fields are the header of a request: the first value of a name, or nothing.
type fields func(name string) string

// headerOf is the header of the request of a context.
func headerOf(ctx context.Context) fields {
	md, _ := metadata.FromIncomingContext(ctx)
	return func(name string) string { return first(md, name) }
}

func first(md metadata.MD, name string) string {
	if v := md[name]; len(v) > 0 {
		return v[0]
	}
	return ""
}

// token is what a client shows: as etcd's client does, or as HTTP has it, with or without the word
// Bearer.
func (f fields) token() string {
	if t := f(rpctypes.TokenFieldNameGRPC); t != "" {
		return t
	}
	t := f(rpctypes.TokenFieldNameSwagger)
	if scheme, token, ok := strings.Cut(t, " "); ok && strings.EqualFold(scheme, "Bearer") {
		return token
	}
	return t
}

// requiresLeader says that the client wants no answer from a member that knows of no leader.
func (f fields) requiresLeader() bool {
	return f(rpctypes.MetadataRequireLeaderKey) == rpctypes.MetadataHasLeader
}

// version is what the client says to be.
func (f fields) version() string { return f(rpctypes.MetadataClientAPIVersionKey) }
