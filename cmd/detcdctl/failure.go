package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/node/inspectpb"
)

// Exit codes, as etcdctl has them.
const (
	exitSuccess       = 0
	exitError         = request.Failed
	exitBadConnection = 2
	exitInvalidInput  = request.InvalidInput
	exitBadFeature    = request.BadFeature
	exitInterrupted   = 5
	exitBadArgs       = request.BadArgs
)

// failure ends the command with a code and a message, which may be missing if all is said.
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

// failureIn finds the failure that an error is, or that package request has found in the arguments.
func failureIn(err error) (f failure, ok bool) {
	if errors.As(err, &f) {
		return f, true
	}
	if wrong := (*request.Error)(nil); errors.As(err, &wrong) {
		return failure{wrong.Code, err}, true
	}
	return f, false
}

func fail(code int, format string, args ...any) error {
	return failure{code, fmt.Errorf(format, args...)}
}

func badArgs(format string, args ...any) error { return fail(exitBadArgs, format, args...) }

// orFailure gives an error a code, unless it has one.
func orFailure(err error, code int) error {
	if _, ok := failureIn(err); ok || err == nil {
		return err
	}
	return failure{code, err}
}

// hint says what to try, to a person.
func (a *app) hint(err error) {
	if !a.terminal {
		return
	}
	if advice := a.advice(err); advice != "" {
		fmt.Fprintln(a.stderr, show.Harmless(advice))
	}
}

// advice is what to try about an error, and what the error leaves out: why no connection came about.
func (a *app) advice(err error) string {
	if !tookTooLong(err) {
		return a.adviceFor(err)
	}
	why := a.connecting.last()
	if why == "" {
		return a.adviceFor(err)
	}
	said := "The last attempt to connect ended with: " + why + "\n"
	if advice := connectAdvice(why); advice != "" {
		return said + advice
	}
	return said + "Start the server, or say where it is with --endpoints or ETCDCTL_ENDPOINTS."
}

// unhealthyCluster is how endpoint health ends where an endpoint does not answer.
const unhealthyCluster = "unhealthy cluster"

// tookTooLong says whether an error means that an endpoint did not answer in time.
func tookTooLong(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded || strings.Contains(err.Error(), unhealthyCluster)
}

const endsAtOnce = "The server ends the connection at once. It may want TLS (https:// in --endpoints, --cacert), or a certificate (--cert and --key)."

// connectAdvice is what to try when a connection fails with these words.
func connectAdvice(text string) string {
	for _, c := range []struct{ words, advice string }{
		{"first record does not look like a TLS handshake", "The server speaks plain HTTP: use http:// in --endpoints, and no --cacert, --cert or --key."},
		{"certificate signed by unknown authority", "The server's certificate is not known here: give its CA with --cacert."},
		{"x509: certificate has expired", "The server's certificate is too old, or the clock of this machine is wrong."},
		{"x509:", "The server's certificate does not fit the address: use a name that it holds in --endpoints."},
		{"certificate required", "The server asks for a certificate: give yours with --cert and --key."},
		{"bad certificate", "The server does not take the certificate that was given with --cert."},
		{"unknown certificate authority", "The server does not know who signed the certificate that was given with --cert."},
		{"error reading server preface", "The server may want TLS: use https:// in --endpoints, with --cacert."},
		{"broken pipe", endsAtOnce},
		{"connection reset by peer", endsAtOnce},
		{"unexpected HTTP status code received from server", "What answers there speaks HTTP, but not gRPC: is it another server, or a proxy that does not pass gRPC on? --endpoints says whom to ask."},
	} {
		if strings.Contains(text, c.words) {
			return c.advice
		}
	}
	return ""
}

func (a *app) adviceFor(err error) string {
	endpoints := strings.Join(a.global.endpoints, ", ")
	if advice := connectAdvice(err.Error()); advice != "" {
		return advice
	}
	switch {
	case errors.Is(err, rpctypes.ErrCompacted):
		return "That revision is gone. Leave --rev out, or ask for a later one."
	case errors.Is(err, rpctypes.ErrFutureRev):
		return "There is no such revision yet."
	case errors.Is(err, rpctypes.ErrNoSpace):
		return "The space quota is used up. Delete what is not needed. Then `" + a.name + " compaction REVISION` makes room: `" + a.name + " get / -w fields` tells the present revision.\n" +
			"The alarm ends by itself then. (Servers of etcd itself also need `" + a.name + " defrag` and `" + a.name + " alarm disarm`.) Or raise --quota-backend-bytes of the servers.\n" +
			"See docs/maintenance.md#recover-from-nospace."
	case errors.Is(err, rpctypes.ErrLeaseNotFound):
		return "The lease has ended, or never was. `" + a.name + " lease list` shows those that there are."
	case errors.Is(err, rpctypes.ErrUserEmpty):
		return "Authentication is on: give --user NAME, and the password when asked."
	case errors.Is(err, rpctypes.ErrAuthFailed):
		return "There is no such user, or the password is another. With --user NAME alone it is asked for."
	case errors.Is(err, rpctypes.ErrPermissionDenied):
		return "`" + a.name + " role can " + a.userName() + " read KEY` explains what a user may read, and likewise write. The rest is for root."
	case errors.Is(err, rpctypes.ErrRootUserNotExist):
		return "Somebody must be able to turn authentication off again: `" + a.name + " user add root` first."
	case errors.Is(err, rpctypes.ErrUnhealthy):
		return "Wait a few seconds, and try again: the members are changed only while enough of those who vote have been connected for 5 seconds. One that was started\n" +
			"or promoted a moment ago has not. If it stays like this, `" + a.name + " endpoint health --cluster` shows who is away."
	case errors.Is(err, rpctypes.ErrNoLeader):
		return "Fewer than half of the members are in touch. `" + a.name + " top --cluster` shows who is."
	case unknownCall(err):
		return "This server does not have that call."
	case tookTooLong(err):
		if why := unreachable(a.global.endpoints); why != "" {
			return why + "\nStart the server, or say where it is with --endpoints or ETCDCTL_ENDPOINTS."
		}
		return endpoints + " can be reached but did not answer in time. Does the cluster have a leader (top --cluster)? Does it want\n" +
			"TLS (https://, --cacert)? --command-timeout waits longer than " + a.global.commandTimeout.String() + "."
	}
	return ""
}

// userName is the name in --user, or NAME.
func (a *app) userName() string {
	if name, _, _ := strings.Cut(a.global.user, ":"); name != "" {
		return name
	}
	return "NAME"
}

// unknownCall says whether gRPC itself found no such call. A call that is there may also answer Unimplemented, and then says what it lacks.
func unknownCall(err error) bool {
	text := err.Error()
	return status.Code(err) == codes.Unimplemented && (strings.Contains(text, "unknown service") || strings.Contains(text, "unknown method"))
}

// lacksOwnCalls is said of a server without the services of detcd.v1.
const lacksOwnCalls = "this command needs detcd, and the server is etcd, or a proxy of etcd"

// errorText is what a command says of its error.
func errorText(err error) string {
	if unknownCall(err) && strings.Contains(err.Error(), "unknown service "+ownService) {
		return lacksOwnCalls
	}
	return err.Error()
}

var ownService = string(inspectpb.File_inspect_proto.Package())

// knock is how long the search for a reason may take for each endpoint.
const knock = 500 * time.Millisecond

// unreachable says which endpoints do not even take a connection, and why: gRPC keeps trying, and so only knows that it took too long.
func unreachable(endpoints []string) string {
	var why []string
	for _, e := range endpoints {
		address := e
		if u, err := url.Parse(e); err == nil && u.Host != "" {
			address = u.Host
		}
		if strings.HasPrefix(e, "unix") {
			continue
		}
		c, err := net.DialTimeout("tcp", address, knock)
		if err != nil {
			why = append(why, err.Error()+".")
			continue
		}
		c.Close()
	}
	return strings.Join(why, "\n")
}
