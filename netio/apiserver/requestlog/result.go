package requestlog

import (
	"errors"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"

	"github.com/detcd/detcd/node/watch"
)

// result is the part of a status that is safe to log. The zero value is success.
type result struct {
	code   codes.Code
	text   string
	denied bool
}

// noPasswordText is etcd's only denial that package rpctypes lacks.
const noPasswordText = "auth: authentication failed, password was given for no password user"

// resultOf keeps only etcd's constant error texts, as others may quote the request. The text
// decides the code, which locks, elections and watches do not pass on.
func resultOf(code codes.Code, text string) result {
	if code == codes.OK {
		return result{}
	}
	if text == noPasswordText {
		return result{code, text, true}
	}
	known, ok := rpctypes.Error(errors.New(text)).(rpctypes.EtcdError)
	if !ok {
		return result{code, "", code == codes.PermissionDenied || code == codes.Unauthenticated}
	}
	switch known {
	case rpctypes.ErrPermissionDenied, rpctypes.ErrUserEmpty, rpctypes.ErrAuthFailed,
		rpctypes.ErrInvalidAuthToken, rpctypes.ErrAuthOldRevision:
		return result{known.Code(), text, true}
	}
	return result{known.Code(), text, false}
}

// cancelResult returns why a watch was canceled. It is success if the client canceled it.
func cancelResult(r *watch.Response) result {
	reason := r.CancelReason
	if r.CompactRevision != 0 {
		reason = rpctypes.ErrCompacted.Error()
	}
	if reason == "" {
		return result{}
	}
	if _, text, isStatus := strings.Cut(reason, " desc = "); isStatus {
		reason = text
	}
	return resultOf(codes.Unknown, reason)
}
