package shadowsource

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net"
	"net/url"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/node/port"
)

// address is a parsed endpoint URL.
type address struct {
	network, addr string // for net.Dial
	host          string // expected in the server certificate
	secure        bool
}

// parseAddress omits the URL from its errors, as it may contain a password.
func parseAddress(raw string) (address, error) {
	u, err := url.Parse(raw)
	switch {
	case err != nil:
	case u.User != nil:
		return address{}, errors.New("must not contain a user: use --follow-user and " +
			"--follow-password-file")
	case u.RawQuery != "" || u.Fragment != "":
	case (u.Scheme == "unix" || u.Scheme == "unixs") && u.Host+u.Path != "":
		host := cmp.Or(u.Hostname(), "localhost")
		return address{"unix", u.Host + u.Path, host, u.Scheme == "unixs"}, nil
	case (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" && u.Path == "":
		if n, err := strconv.ParseUint(u.Port(), 10, 16); err == nil && n > 0 {
			return address{"tcp", u.Host, u.Hostname(), u.Scheme == "https"}, nil
		}
	}
	return address{}, errors.New("must be https://HOST:PORT, http://HOST:PORT or unix://PATH")
}

// endpoint holds the single connection to a source member.
type endpoint struct {
	address
	tls  *tls.Credentials
	auth *authenticator

	mu     sync.Mutex
	conn   *grpc.ClientConn // nil until first used
	closed bool
}

var errClosed = errors.New("the connections to the source are closed")

// flowControlWindow is the HTTP/2 stream window in bytes. A static window spares the source gRPC's
// bandwidth-probing pings.
const flowControlWindow = 8 << 20

func (e *endpoint) connection() (_ *grpc.ClientConn, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return nil, errClosed
	}
	if e.conn != nil {
		return e.conn, nil
	}
	creds, authority := insecure.NewCredentials(), e.addr
	if e.secure {
		creds = tlsHandshaker{e.tls, e.host}
	}
	if e.network == "unix" {
		authority = e.host
	}
	e.conn, err = grpc.NewClient("passthrough:///source",
		grpc.WithAuthority(authority), grpc.WithTransportCredentials(creds),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, e.network, e.addr)
		}),
		grpc.WithConnectParams(grpc.ConnectParams{
			MinConnectTimeout: port.SourceTimeout,
			Backoff: backoff.Config{
				BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
		}),
		// etcd disconnects clients that ping more often than every 5 s, or without an active call.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time: 10 * time.Second, Timeout: 10 * time.Second}),
		grpc.WithDisableRetry(), grpc.WithDisableServiceConfig(), grpc.WithUserAgent("detcd-shadow"),
		grpc.WithStaticStreamWindowSize(flowControlWindow), grpc.WithStaticConnWindowSize(2*flowControlWindow),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	return e.conn, err
}

func (e *endpoint) close() {
	e.mu.Lock()
	conn := e.conn
	e.conn = nil
	e.closed = true
	e.mu.Unlock()
	if conn != nil {
		go conn.Close() // it can block for seconds on its last write
	}
}

// tlsHandshaker adapts netio/tls to gRPC. With the handshake in the dialer, gRPC would send the
// scheme http, and etcd would ignore the certificate's name.
type tlsHandshaker struct {
	tls  *tls.Credentials
	host string
}

// ClientHandshake implements credentials.TransportCredentials.
func (h tlsHandshaker) ClientHandshake(ctx context.Context, _ string, conn net.Conn) (
	net.Conn, credentials.AuthInfo, error) {
	secure, err := h.tls.Client(ctx, conn, h.host, "h2")
	if err != nil {
		return nil, nil, err
	}
	info := credentials.TLSInfo{State: secure.ConnectionState()}
	info.SecurityLevel = credentials.PrivacyAndIntegrity
	return secure, info, nil
}

// ServerHandshake implements credentials.TransportCredentials.
func (tlsHandshaker) ServerHandshake(net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.ErrUnsupported
}

// Info implements credentials.TransportCredentials.
func (tlsHandshaker) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

// Clone implements credentials.TransportCredentials.
func (h tlsHandshaker) Clone() credentials.TransportCredentials { return h }

// OverrideServerName implements credentials.TransportCredentials.
func (tlsHandshaker) OverrideServerName(string) error { return errors.ErrUnsupported }
