package inspectpb

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// DiagnosticHeaderListSize, passed to grpc.WithMaxHeaderListSize, marks a diagnostic connection. A
// member that started without quorum completes the HTTP/2 handshake only on such connections.
//
// The mark has to be an HTTP/2 setting, because gRPC sends nothing else before the handshake. To
// other servers it is just a limit near gRPC's default. It grants no permissions.
const DiagnosticHeaderListSize = 16<<20 + 2379

// ErrStarting refuses a call on a diagnostic connection until the member has joined its cluster.
var ErrStarting = status.Error(codes.Unavailable,
	"detcd: the member is starting and needs quorum to serve this request")
