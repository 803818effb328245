package migrate

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
)

// Role is the kind of a port.
type Role string

// The ports that give access to the data.
const (
	Client Role = "client"
	Peer   Role = "peer"
)

// The probes. None changes anything.
const (
	plainHTTP     = "plain HTTP"
	noCertificate = "a connection without a certificate"
	noLogin       = "a read without a login"
)

// ProbeResult is the result of one probe at one port.
type ProbeResult struct {
	Role     Role
	Address  string // host:port
	Probe    string
	Accepted bool
}

// ProbeResults is what a server accepts and refuses.
type ProbeResults struct {
	// CertFile and KeyFile let the read without a login pass mutual TLS. They are the member's own.
	// Both servers are probed with the same files, as a certificate can name a user.
	CertFile, KeyFile string
	All               []ProbeResult
}

// probeTimeout ends one request. Silence is an error, and never counts as a refusal.
const probeTimeout = 10 * time.Second

// Probe adds the answers of a server's ports. Unix sockets are left out. The read without a login
// has no answer at a port that admits none of the probing connections.
func (a *ProbeResults) Probe(role Role, urls []url.URL) error {
	var addresses []string
	secure := map[string]bool{} // one port may serve both schemes
	for _, u := range urls {
		if _, seen := secure[u.Host]; u.Scheme == "http" || u.Scheme == "https" {
			if !seen {
				addresses = append(addresses, u.Host)
			}
			secure[u.Host] = secure[u.Host] || u.Scheme == "https"
		}
	}
	for _, address := range addresses {
		if err := a.probePort(role, address, secure[address]); err != nil {
			return fmt.Errorf("cannot probe the %s port %s: %w", role, address, err)
		}
	}
	return nil
}

func (a *ProbeResults) probePort(role Role, address string, secure bool) error {
	var anonymous, certified access
	plain, err := try(role, "http://"+address, nil)
	if err == nil && secure {
		anonymous, err = try(role, "https://"+address, nil)
	}
	if err == nil && secure && role == Client && a.CertFile != "" {
		var pair tls.Certificate
		pair, err = tls.LoadX509KeyPair(a.CertFile, a.KeyFile)
		if err == nil {
			certified, err = try(role, "https://"+address, &pair)
		}
	}
	add := func(probe string, accepted bool) {
		a.All = append(a.All, ProbeResult{role, address, probe, accepted})
	}
	add(plainHTTP, plain >= connects)
	add(noCertificate, max(plain, anonymous) >= connects)
	if best := max(plain, anonymous, certified); role == Client && best >= connects {
		add(noLogin, best == reads)
	}
	return err
}

// access is how far a client gets.
type access int

const (
	refused access = iota
	connects
	reads
)

// try asks over HTTP/1 and gRPC, as a port may serve only one of them.
func try(role Role, base string, cert *tls.Certificate) (best access, err error) {
	version, err := send(base+"/version", "", "", cert)
	if version.status == http.StatusOK {
		best = connects
	}
	if err != nil || role == Peer {
		return best, err
	}
	// Both are serializable counts of the key "?", so they need no leader, and return no value.
	const jsonRange = `{"key":"Pw==","serializable":true,"count_only":true}`
	const grpcRange = "\x00\x00\x00\x00\x07" + "\x0a\x01?\x38\x01\x48\x01"
	json, err := send(base+"/v3/kv/range", "application/json", jsonRange, cert)
	if err != nil || json.status == http.StatusOK {
		return reads, err
	}
	grpc, err := send(base+"/etcdserverpb.KV/Range", grpcType, grpcRange, cert)
	var code codes.Code
	if err != nil || code.UnmarshalJSON([]byte(grpc.fields.Get("Grpc-Status"))) != nil {
		return best, err
	}
	switch code {
	case codes.OK:
		return reads, nil
	case codes.InvalidArgument, codes.Unauthenticated, codes.PermissionDenied:
		return connects, nil
	}
	return best, fmt.Errorf("a read fails with %v: %s", code, grpc.fields.Get("Grpc-Message"))
}

const grpcType = "application/grpc"

// response is zero if the server has ended the connection instead.
type response struct {
	status int
	fields http.Header // headers and trailers
}

// send makes one request on a new connection. The error is nil if the server refuses that.
func send(target, contentType, body string, cert *tls.Certificate) (response, error) {
	// Nothing secret is sent, and a listen address need not be in the server's certificate.
	config := &tls.Config{InsecureSkipVerify: true}
	if cert != nil {
		config.Certificates = []tls.Certificate{*cert}
	}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(contentType != grpcType)
	protocols.SetHTTP2(contentType == grpcType)
	protocols.SetUnencryptedHTTP2(contentType == grpcType)
	client := http.Client{Timeout: probeTimeout,
		Transport: &http.Transport{TLSClientConfig: config, Protocols: protocols}}
	defer client.CloseIdleConnections()
	var r *http.Response
	var err error
	if body == "" {
		r, err = client.Get(target)
	} else {
		r, err = client.Post(target, contentType, strings.NewReader(body))
	}
	if err == nil {
		defer r.Body.Close()
		_, err = io.Copy(io.Discard, r.Body) // the trailers follow it
		for name, values := range r.Trailer {
			r.Header[name] = values
		}
		return response{r.StatusCode, r.Header}, err
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" || os.IsTimeout(err) {
		return response{}, err
	}
	return response{}, nil
}
