package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"net/url"
	"time"

	"github.com/spf13/pflag"
	"go.etcd.io/etcd/client/pkg/v3/tlsutil"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/keepalive"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/tls"
)

// options are the gRPC proxy's flags, which have the names of etcd's.
type options struct {
	// Toward clients.
	listenAddr, metricsAddr string
	metricsURL              *url.URL // nil without metricsAddr
	listenTLS               config.TLS
	cipherSuites            []string
	minVersion, maxVersion  string
	dataDir                 string
	pings                   keepalive.ServerParameters
	pingPolicy              keepalive.EnforcementPolicy
	maxStreams              uint32

	// Toward members.
	dial                            clientv3.Config
	dialTLS                         transport.TLSInfo
	srvDomain, srvName              string
	insecureDiscovery               bool
	maxRequestBytes, maxResultBytes int

	advertised, resolverPrefix string
	resolverTTL                int
	namespace, leasingPrefix   string
	ordering                   bool
	pprof, logCalls, debug     bool
}

func (o *options) register(f *pflag.FlagSet) {
	f.StringVar(&o.listenAddr, "listen-addr", "127.0.0.1:23790", "host:port to serve clients on")
	f.StringVar(&o.metricsAddr, "metrics-addr", "", "additional URL for metrics and health checks")
	f.StringVar(&o.listenTLS.CertFile, "cert-file", "", "certificate to present to clients")
	f.StringVar(&o.listenTLS.KeyFile, "key-file", "", "key of --cert-file")
	f.StringVar(&o.listenTLS.TrustedCAFile, "trusted-ca-file", "",
		"require client certificates of these CAs")
	f.StringVar(&o.listenTLS.CRLFile, "client-crl-file", "", "revoked client certificates")
	f.BoolVar(&o.listenTLS.Auto, "auto-tls", false, "serve TLS with a self-signed certificate")
	f.UintVar(&o.listenTLS.AutoYears, "self-signed-cert-validity", 1,
		"years for which the certificate of --auto-tls is valid")
	f.StringVar(&o.dataDir, "data-dir", "default.proxy", "directory for the files of --auto-tls")
	f.StringSliceVar(&o.cipherSuites, "listen-cipher-suites", nil,
		"TLS 1.2 cipher suites that clients may use (default: Go's)")
	f.StringVar(&o.minVersion, "tls-min-version", "TLS1.2",
		"lowest version that clients may use: TLS1.2 or TLS1.3")
	f.StringVar(&o.maxVersion, "tls-max-version", "", "highest version that clients may use")
	f.DurationVar(&o.pings.Time, "grpc-keepalive-interval", 2*time.Hour,
		"idle time after which a client is pinged")
	f.DurationVar(&o.pings.Timeout, "grpc-keepalive-timeout", 20*time.Second,
		"time for a client to answer a ping")
	f.DurationVar(&o.pingPolicy.MinTime, "grpc-keepalive-min-time", 5*time.Second,
		"shortest interval at which a client may ping")
	f.Uint32Var(&o.maxStreams, "max-concurrent-streams", math.MaxUint32,
		"maximum number of concurrent calls per client connection")

	f.StringSliceVar(&o.dial.Endpoints, "endpoints", []string{"127.0.0.1:2379"},
		"client URLs of the members")
	f.DurationVar(&o.dial.AutoSyncInterval, "endpoints-auto-sync-interval", 0,
		"interval at which the member list replaces the endpoints (default: never)")
	f.StringVar(&o.srvDomain, "discovery-srv", "", "domain whose SRV records list the endpoints")
	f.StringVar(&o.srvName, "discovery-srv-name", "", "suffix of the SRV service name")
	f.BoolVar(&o.insecureDiscovery, "insecure-discovery", false,
		"accept discovered endpoints that have no certificate for the domain")
	f.StringVar(&o.dialTLS.CertFile, "cert", "",
		"certificate to present to members; it must have no common name")
	f.StringVar(&o.dialTLS.KeyFile, "key", "", "key of --cert")
	f.StringVar(&o.dialTLS.TrustedCAFile, "cacert", "", "CAs of the members' certificates")
	f.BoolVar(&o.dialTLS.InsecureSkipVerify, "insecure-skip-tls-verify", false,
		"do not verify the members' certificates")
	f.DurationVar(&o.dial.DialKeepAliveTime, "dial-keepalive-time", 0,
		"idle time after which a member is pinged (default: never)")
	f.DurationVar(&o.dial.DialKeepAliveTimeout, "dial-keepalive-timeout", 20*time.Second,
		"time for a member to answer a ping")
	f.BoolVar(&o.dial.PermitWithoutStream, "permit-without-stream", false,
		"also ping members while no call is open")
	f.IntVar(&o.maxRequestBytes, "max-send-bytes", 3<<19, "largest request to send to a member")
	f.IntVar(&o.maxResultBytes, "max-recv-bytes", math.MaxInt32,
		"largest response to accept from a member")

	f.StringVar(&o.advertised, "advertise-client-url", "",
		"address that replaces the members in a member list; if empty, they are listed "+
			"(default: --listen-addr, with 127.0.0.1 for a wildcard)")
	f.StringVar(&o.resolverPrefix, "resolver-prefix", "",
		"key prefix under which proxies register, so that a member list has them all")
	f.IntVar(&o.resolverTTL, "resolver-ttl", 0, "TTL of that registration, in seconds")
	f.StringVar(&o.namespace, "namespace", "", "prefix to add to all keys, locks and elections")
	f.BoolVar(&o.ordering, "experimental-serializable-ordering", false,
		"make serializable reads linearizable, so that revisions never decrease")
	f.StringVar(&o.leasingPrefix, "experimental-leasing-prefix", "",
		"not supported: the proxy has no cache")
	f.BoolVar(&o.pprof, "enable-pprof", false, "serve profiles at /debug/pprof/")
	f.BoolVar(&o.logCalls, "experimental-enable-grpc-logging", false,
		"log all requests and responses, but no passwords or tokens")
	f.BoolVar(&o.debug, "debug", false, "log at debug level, including gRPC's messages")
}

// complete derives the remaining options from the parsed flags. It refuses a flag that cannot take
// effect.
func (o *options) complete(f *pflag.FlagSet) error {
	if !f.Changed("advertise-client-url") {
		o.advertised = defaultAdvertised(o.listenAddr)
	}
	// In etcd's proxy, 0 selects clientv3's limits.
	o.maxRequestBytes = cmp.Or(o.maxRequestBytes, 2<<20)
	o.maxResultBytes = cmp.Or(o.maxResultBytes, math.MaxInt32)
	if o.metricsAddr != "" {
		var err error
		o.metricsURL, err = url.Parse(o.metricsAddr)
		if err != nil {
			return fmt.Errorf("--metrics-addr must be a URL, such as http://127.0.0.1:9979: %w", err)
		}
	}
	switch {
	case o.leasingPrefix != "":
		return errors.New("--experimental-leasing-prefix is not supported, as its cache would " +
			"serve one client's reads to another: remove the flag")
	case (o.resolverPrefix != "") != (o.resolverTTL > 0):
		return errors.New("give both --resolver-prefix and a positive --resolver-ttl, or neither")
	case o.resolverPrefix != "" && o.advertised == "":
		return errors.New("--resolver-prefix needs an address to register: set --advertise-client-url")
	case o.srvName != "" && o.srvDomain == "":
		return errors.New("--discovery-srv-name needs --discovery-srv")
	case o.maxRequestBytes < 0 || o.maxResultBytes < 0:
		return errors.New("--max-send-bytes and --max-recv-bytes must not be negative")
	}
	return o.completeListenTLS(f)
}

// defaultAdvertised returns the address of the listener. No certificate names a wildcard address,
// so that becomes the loopback address, which etcd's proxy always advertises.
func defaultAdvertised(listenAddr string) string {
	host, port, err := net.SplitHostPort(listenAddr)
	if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return listenAddr
}

func (o *options) completeListenTLS(f *pflag.FlagSet) error {
	t := &o.listenTLS
	var errs [3]error
	t.CipherSuites, errs[0] = tlsutil.GetCipherSuites(o.cipherSuites)
	t.MinVersion, errs[1] = tlsutil.GetTLSVersion(o.minVersion)
	t.MaxVersion, errs[2] = tlsutil.GetTLSVersion(o.maxVersion)
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	const needsTLS = "%s needs TLS: add --cert-file and --key-file, or --auto-tls"
	if !tls.CanListen(t) {
		for _, name := range []string{"cert-file", "key-file", "trusted-ca-file", "client-crl-file",
			"listen-cipher-suites", "tls-min-version", "tls-max-version"} {
			flag := f.Lookup(name)
			if value := flag.Value.String(); value != "" && value != flag.DefValue {
				return fmt.Errorf(needsTLS, "--"+name)
			}
		}
		if o.metricsURL != nil && listen.RequiresTLS(*o.metricsURL) {
			return fmt.Errorf(needsTLS, "--metrics-addr="+o.metricsAddr)
		}
	}
	switch {
	case t.CRLFile != "" && t.TrustedCAFile == "":
		return errors.New("--client-crl-file needs --trusted-ca-file, or clients send no certificate")
	case t.MaxVersion != 0 && t.MinVersion > t.MaxVersion:
		return errors.New("--tls-min-version is above --tls-max-version")
	case o.minVersion == string(tlsutil.TLSVersion13) && len(o.cipherSuites) > 0:
		return errors.New("--listen-cipher-suites does not apply to TLS 1.3: remove the flag")
	case t.Auto && t.AutoYears == 0:
		return errors.New("--self-signed-cert-validity must be at least 1")
	}
	return nil
}
