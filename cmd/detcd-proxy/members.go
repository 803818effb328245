package main

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/srv"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

// members is the proxy's client of the cluster. It is no user, and has no token of its own.
type members struct {
	*clientv3.Client
	tls *tls.Config // nil for plaintext
}

func dialMembers(o *options, log *zap.Logger) (*members, error) {
	config := o.dial
	var err error
	if o.srvDomain != "" {
		config.Endpoints, err = discover(o)
		if err != nil {
			return nil, fmt.Errorf("--discovery-srv: %w", err)
		}
	}
	config.TLS, err = dialTLS(o.dialTLS, config.Endpoints)
	if err != nil {
		return nil, err
	}
	config.Logger = log.Named("client")
	config.DialOptions = []grpc.DialOption{
		// clientv3's interceptors retry and add metadata. Both are up to the proxy's clients.
		grpc.WithUnaryInterceptor(nil), grpc.WithStreamInterceptor(nil),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(o.maxResultBytes)),
	}
	client, err := clientv3.New(config)
	return &members{client, config.TLS}, err
}

// discover returns the endpoints in the SRV records. DNS is not authenticated, so they need a
// certificate for the domain.
func discover(o *options) ([]string, error) {
	found, err := srv.GetClient("etcd-client", o.srvDomain, o.srvName)
	if err != nil {
		return nil, err
	}
	if o.insecureDiscovery {
		return found.Endpoints, nil
	}
	info := transport.TLSInfo{TrustedCAFile: o.dialTLS.TrustedCAFile, ServerName: o.srvDomain}
	valid, err := transport.ValidateSecureEndpoints(info, found.Endpoints)
	if len(valid) == 0 {
		return nil, fmt.Errorf("no endpoint has a certificate for %s (--insecure-discovery "+
			"accepts them all): %v", o.srvDomain, err)
	}
	return valid, nil
}

// dialTLS returns the TLS settings toward members, or nil if neither a flag nor an endpoint asks
// for TLS.
func dialTLS(info transport.TLSInfo, endpoints []string) (*tls.Config, error) {
	anyHas := func(scheme string) bool {
		return slices.ContainsFunc(endpoints,
			func(e string) bool { return strings.HasPrefix(strings.ToLower(e), scheme) })
	}
	required := info.CertFile+info.KeyFile+info.TrustedCAFile != "" ||
		anyHas("https://") || anyHas("unixs:")
	switch {
	case required && anyHas("http://"):
		return nil, errors.New("an endpoint with http:// would be used without TLS, but --cert, " +
			"--key, --cacert or another endpoint asks for TLS: use https:// for all")
	case !required && (!info.InsecureSkipVerify || anyHas("http://")):
		return nil, nil
	}
	config, err := info.ClientConfig()
	if err != nil || info.CertFile == "" {
		return config, err
	}
	// Each handshake rereads the files, so that a rotation cannot introduce a name either.
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return loadAnonymous(info.CertFile, info.KeyFile)
	}
	_, err = config.GetClientCertificate(nil)
	return config, err
}

// loadAnonymous loads a certificate that names no user. A member would run each call without a
// token as that user.
func loadAnonymous(certFile, keyFile string) (*tls.Certificate, error) {
	cert, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	if name := cert.Leaf.Subject.CommonName; name != "" {
		return nil, fmt.Errorf("--cert has the common name %q, so clients without a login would "+
			"act as that user: use a certificate without one", name)
	}
	return &cert, nil
}
