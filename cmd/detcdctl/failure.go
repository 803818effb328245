package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/internal/shellword"
	"github.com/detcd/detcd/node/inspectpb"
)

// Exit codes, the same as etcdctl's.
const (
	exitSuccess       = 0
	exitError         = request.Failed
	exitBadConnection = 2
	exitInvalidInput  = request.InvalidInput
	exitBadFeature    = request.BadFeature
	exitInterrupted   = 5
	exitBadArgs       = request.BadArgs
)

// A failure is an error with an exit code. err is nil if it is already reported.
type failure struct {
	code int
	err  error
}

func (f failure) Error() string {
	if f.err == nil {
		return fmt.Sprint("exit ", f.code)
	}
	return f.err.Error()
}

func (f failure) Unwrap() error { return f.err }

// asFailure extracts a failure from err. It also converts a request.Error.
func asFailure(err error) (f failure, ok bool) {
	if errors.As(err, &f) {
		return f, true
	}
	if argErr := (*request.Error)(nil); errors.As(err, &argErr) {
		return failure{argErr.Code, err}, true
	}
	return f, false
}

func fail(code int, format string, args ...any) error {
	return failure{code, fmt.Errorf(format, args...)}
}

func badArgs(format string, args ...any) error { return fail(exitBadArgs, format, args...) }

// orFailure gives err an exit code, unless it has one.
func orFailure(err error, code int) error {
	if _, ok := asFailure(err); ok || err == nil {
		return err
	}
	return failure{code, err}
}

// printHint prints advice about err, on a terminal only.
func (a *app) printHint(err error) {
	if !a.terminal {
		return
	}
	if advice := a.advice(err); advice != "" {
		fmt.Fprintln(a.stderr, advice)
	}
}

// advice returns advice about err. For connection errors and timeouts it probes the endpoints.
func (a *app) advice(err error) string {
	_, broken := connectionError(err)
	if a.lastConfig != nil && (broken || isTimeout(err) || errors.Is(err, rpctypes.ErrTimeout)) {
		return a.diagnose()
	}
	return a.adviceFor(err)
}

// unhealthyCluster is the error of endpoint health if any endpoint is unhealthy.
const unhealthyCluster = "unhealthy cluster"

// isTimeout reports whether err means that an endpoint did not respond in time.
func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded || strings.Contains(err.Error(), unhealthyCluster)
}

// tlsAdvice returns advice for the text of a TLS or HTTP handshake error, or "".
func tlsAdvice(text string) string {
	for _, c := range []struct{ substring, advice string }{
		{"first record does not look like a TLS handshake",
			adviceDropTLS},
		{"certificate signed by unknown authority",
			"The server certificate is signed by an unknown CA: pass the CA certificate with " +
				"--cacert."},
		{"x509: certificate has expired",
			"The server certificate has expired, or this machine's clock is wrong."},
		{"x509:",
			"The server certificate is not valid for this address: use one of its SANs in " +
				"--endpoints."},
		{"certificate required", "The server requires a client certificate: pass --cert and --key."},
		{"bad certificate", "The server rejected the client certificate (--cert)."},
		{"unknown certificate authority",
			"The server does not trust the CA of the client certificate (--cert)."},
		{"unexpected HTTP status code received from server",
			"The endpoint serves HTTP but not gRPC. Check --endpoints, and that any proxy forwards " +
				"gRPC."},
	} {
		if strings.Contains(text, c.substring) {
			return c.advice
		}
	}
	return ""
}

func (a *app) adviceFor(err error) string {
	if advice := tlsAdvice(err.Error()); advice != "" {
		return advice
	}
	switch {
	case errors.Is(err, rpctypes.ErrCompacted):
		return "That revision was compacted. Omit --rev, or use a later revision."
	case errors.Is(err, rpctypes.ErrFutureRev):
		return "That revision does not exist yet."
	case errors.Is(err, rpctypes.ErrNoSpace):
		return "The space quota is exceeded. Delete unused keys. Then `" + a.name +
			" compaction REVISION` frees space; `" + a.name +
			" get / -w fields` shows the current revision.\nThe alarm clears automatically. (etcd " +
			"servers also need `" + a.name + " defrag` and `" + a.name +
			" alarm disarm`.) Or raise --quota-backend-bytes.\nSee " +
			"docs/maintenance.md#recover-from-nospace."
	case errors.Is(err, rpctypes.ErrLeaseNotFound):
		return "The lease has expired, was revoked or never existed. `" + a.name +
			" lease list` shows the active leases."
	case errors.Is(err, rpctypes.ErrUserEmpty):
		return "Authentication is enabled: pass --user NAME, and enter the password at the prompt."
	case errors.Is(err, rpctypes.ErrAuthFailed):
		return "Wrong user name or password. --user NAME prompts for the password."
	case errors.Is(err, rpctypes.ErrPermissionDenied):
		return "`" + a.name + " role can " + pastedArgs(a.userName()) +
			" read KEY` (or write) explains a user's permissions. Administration requires the root " +
			"role."
	case errors.Is(err, rpctypes.ErrRootUserNotExist):
		return "Authentication requires a root user: run `" + a.name + " user add root` first."
	case errors.Is(err, rpctypes.ErrUnhealthy):
		return "Retry in a few seconds: membership changes require enough voting members to have " +
			"been connected for 5 seconds.\nIf the error persists, `" + a.name +
			" endpoint health --cluster` shows which members are down."
	case errors.Is(err, rpctypes.ErrNoLeader):
		return "The member has no leader: quorum is lost, or it is partitioned from the others. `" + a.name +
			" top --cluster` shows which members are down."
	case isUnknownMethod(err):
		return "The server does not support this request."
	}
	return ""
}

// pastedArgs formats names as the arguments of an advised command, so that neither a shell nor the
// flag parser interprets them.
func pastedArgs(names ...string) string {
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "-") }) {
		return "-- " + shellword.Join(names...)
	}
	return shellword.Join(names...)
}

// userName returns the name in --user, or "NAME".
func (a *app) userName() string {
	if name, _, _ := strings.Cut(a.global.user, ":"); name != "" {
		return name
	}
	return "NAME"
}

// isUnknownMethod reports whether gRPC itself found no such service or method. Existing methods may
// also return Unimplemented, with their own message.
func isUnknownMethod(err error) bool {
	text := err.Error()
	return status.Code(err) == codes.Unimplemented && (strings.Contains(text, "unknown service") || strings.Contains(text, "unknown method"))
}

// needsDetcdMessage is the error text for a server without the detcd.v1 services.
const needsDetcdMessage = "this command needs detcd, but the server is etcd or an etcd proxy"

// errorText returns the message to print for err.
func errorText(err error) string {
	if isUnknownMethod(err) && strings.Contains(err.Error(), "unknown service "+detcdProtoPackage) {
		return needsDetcdMessage
	}
	return err.Error()
}

var detcdProtoPackage = string(inspectpb.File_inspect_proto.Package())
