package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/node/inspectpb"
)

// diagnose probes each endpoint to explain a timeout. The client retries until its deadline, so
// its error is the same for a closed port, a TLS mismatch and quorum loss.
func (a *app) diagnose() string {
	lines := make([]string, len(a.lastConfig.Endpoints))
	advice := make([]string, len(lines))
	var probes sync.WaitGroup
	for i, endpoint := range a.lastConfig.Endpoints {
		probes.Go(func() {
			state, fix := a.diagnoseEndpoint(endpoint)
			lines[i] = endpoint + ": " + state
			advice[i] = fix
		})
	}
	probes.Wait()
	for _, fix := range advice {
		if fix != "" && !slices.Contains(lines, fix) {
			lines = append(lines, fix)
		}
	}
	if len(lines) == len(advice) {
		lines = append(lines, fmt.Sprintf("Retry, or raise --command-timeout (now %v). "+
			"`%s top --cluster` shows the state of all members.", a.global.commandTimeout, a.name))
	}
	return strings.Join(lines, "\n")
}

func (a *app) diagnoseEndpoint(endpoint string) (state, advice string) {
	ctx := context.Background()
	// The leader requirement is checked before authentication, so this works without a login.
	status, err := a.probeStatus(clientv3.WithRequireLeader(ctx), endpoint)
	reason, broken := connectionError(err)
	denied := errors.Is(err, rpctypes.ErrGRPCUserEmpty) ||
		errors.Is(err, rpctypes.ErrGRPCPermissionDenied)
	switch {
	case inspectpb.AwaitingReason(err) != "":
		return "connected, but not started", "It is " + inspectpb.AwaitingReason(err) + "."
	case errors.Is(err, rpctypes.ErrGRPCNoLeader), errors.Is(err, inspectpb.ErrStarting):
		return "connected, but no leader", a.adviceFor(rpctypes.ErrNoLeader)
	case len(status.GetErrors()) > 0:
		return strings.Join(status.GetErrors(), ", "), "`" + a.name + " top` explains alarms."
	case denied && a.lastConfig.Username == "":
		return "connected, but not authenticated", a.adviceFor(rpctypes.ErrUserEmpty)
	case err == nil, denied:
		return "connected, and has a leader", ""
	case broken:
		return reason, a.connectionAdvice(ctx, endpoint, reason)
	case isTimeout(err):
		return "no response (hung, unreachable or still starting)", a.tlsMismatch(ctx, endpoint)
	}
	return err.Error(), a.adviceFor(err)
}

// connectionAdvice returns advice for a connection that failed for the given reason.
func (a *app) connectionAdvice(ctx context.Context, endpoint, reason string) string {
	if advice := tlsAdvice(reason); advice != "" {
		return advice
	}
	if strings.HasPrefix(reason, "dial ") {
		return "Start the server, or set its address with --endpoints or ETCDCTL_ENDPOINTS."
	}
	if advice := a.tlsMismatch(ctx, endpoint); advice != "" {
		return advice
	}
	if a.usesTLS(endpoint) {
		return "The server closed the connection. Check the client certificate (--cert and --key)."
	}
	return "The server closed the connection. Check that this is its client port, and see its log."
}

// usesTLS follows clientv3: the scheme decides if it can, and otherwise the TLS flags.
func (a *app) usesTLS(endpoint string) bool {
	scheme, _, _ := strings.Cut(endpoint, ":")
	return scheme == "https" || scheme == "unixs" || scheme != "http" && a.lastConfig.TLS != nil
}

const adviceDropTLS = "The server does not use TLS: use http:// in --endpoints, without --cacert, " +
	"--cert or --key."

// tlsMismatch returns advice if only one of client and server uses TLS. It sends no credentials.
func (a *app) tlsMismatch(ctx context.Context, endpoint string) string {
	secure := probeProtocol(ctx, endpoint, tls.SpeaksTLS)
	switch {
	case secure && !a.usesTLS(endpoint):
		return "The server requires TLS: use https:// in --endpoints, with --cacert."
	case !secure && a.usesTLS(endpoint) && probeProtocol(ctx, endpoint, servesHTTP):
		return adviceDropTLS
	}
	return ""
}

// probeTimeout bounds each step of a protocol probe.
const probeTimeout = 500 * time.Millisecond

// probeProtocol runs probe on a new connection to endpoint.
func probeProtocol(ctx context.Context, endpoint string, probe func(net.Conn) bool) bool {
	network := "tcp"
	address, _, _ := strings.Cut(hostOf(endpoint), "/")
	if scheme, path, _ := strings.Cut(endpoint, ":"); scheme == "unix" || scheme == "unixs" {
		network = "unix"
		address = strings.TrimPrefix(path, "//")
	}
	c, err := (&net.Dialer{Timeout: probeTimeout}).DialContext(ctx, network, address)
	if err != nil {
		return false
	}
	defer c.Close()
	return c.SetDeadline(time.Now().Add(probeTimeout)) == nil && probe(c)
}

func servesHTTP(c net.Conn) bool {
	if _, err := io.WriteString(c, "HEAD /livez HTTP/1.0\r\n\r\n"); err != nil {
		return false
	}
	_, err := http.ReadResponse(bufio.NewReader(c), nil)
	return err == nil
}
