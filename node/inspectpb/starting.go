package inspectpb

import (
	"strings"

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

const awaitingPrefix = "detcd: the member is "

// ErrAwaiting replaces ErrStarting while initial members are missing. reason is a clause that
// begins with "waiting".
func ErrAwaiting(reason string) error {
	return status.Error(codes.Unavailable, awaitingPrefix+reason)
}

// AwaitingReason returns the reason of an ErrAwaiting, or "" for any other error.
func AwaitingReason(err error) string {
	reason, found := strings.CutPrefix(status.Convert(err).Message(), awaitingPrefix)
	if !found || !strings.HasPrefix(reason, "waiting") {
		return ""
	}
	return reason
}
