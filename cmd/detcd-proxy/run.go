package main

import (
	"net"
	"net/http"
	"path/filepath"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	grpcprom "github.com/grpc-ecosystem/go-grpc-middleware/providers/prometheus"
	"go.etcd.io/etcd/client/pkg/v3/logutil"
	"go.uber.org/zap"
	"go.uber.org/zap/zapgrpc"
	"google.golang.org/grpc"
	"google.golang.org/grpc/grpclog"

	"github.com/detcd/detcd/netio/listen"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/tls"
)

const (
	// headerTimeout limits the time to read an HTTP request header.
	headerTimeout = 30 * time.Second
	// revocationInterval bounds how long a connection outlives the revocation of its certificate.
	revocationInterval = time.Second
)

// run serves the gRPC proxy until a listener fails. The process exits then, so nothing is closed.
func run(o *options) error {
	log, err := newLogger(o.debug)
	if err != nil {
		return err
	}
	credentials, err := openListenTLS(o, log)
	if err != nil {
		return err
	}
	members, err := dialMembers(o, log)
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", o.listenAddr)
	if err != nil {
		return err
	}
	calls := grpcprom.NewServerMetrics()
	server := grpc.NewServer(
		grpc.UnaryInterceptor(calls.UnaryServerInterceptor()),
		grpc.StreamInterceptor(calls.StreamServerInterceptor()),
		grpc.KeepaliveParams(o.pings), grpc.KeepaliveEnforcementPolicy(o.pingPolicy),
		grpc.MaxConcurrentStreams(o.maxStreams), grpc.MaxRecvMsgSize(o.maxRequestBytes))
	f := &forwarder{options: o, log: log, members: members.ActiveConnection()}
	if o.advertised != "" {
		f.proxies = advertise(o, members.Client, log)
	}
	f.register(server)

	failed := make(chan error, 4)
	serveHTTP := func(l net.Listener, profiles bool) {
		s := &http.Server{Handler: newPages(members, calls, profiles, log),
			ReadHeaderTimeout: headerTimeout}
		failed <- s.Serve(l)
	}
	if o.metricsURL != nil {
		l, err := listen.Open(*o.metricsURL, listen.Options{})
		if err != nil {
			return err
		}
		if listen.RequiresTLS(*o.metricsURL) {
			l = credentials.Listener(l)
		}
		go serveHTTP(l, false)
	}
	splitter := listen.NewSplitter(l, credentials, false, nil)
	go func() { failed <- splitter.Serve() }()
	go func() { failed <- server.Serve(splitter.HTTP2) }()
	go serveHTTP(splitter.HTTP1, o.pprof)

	log.Info("started gRPC proxy", zap.String("address", o.listenAddr))
	if _, err := daemon.SdNotify(false, daemon.SdNotifyReady); err != nil {
		log.Error("failed to notify systemd", zap.Error(err))
	}
	return <-failed
}

func newLogger(debug bool) (*zap.Logger, error) {
	config := logutil.DefaultZapLoggerConfig
	config.Sampling = nil // the log of calls must be complete
	if debug {
		config.Level = zap.NewAtomicLevelAt(zap.DebugLevel)
	}
	log, err := config.Build()
	if err == nil && debug {
		grpclog.SetLoggerV2(zapgrpc.NewLogger(log))
	}
	return log, err
}

// openListenTLS returns the credentials toward clients, or nil for plaintext.
func openListenTLS(o *options, log *zap.Logger) (*tls.Credentials, error) {
	if !tls.CanListen(&o.listenTLS) {
		return nil, nil
	}
	credentials, err := tls.Open(o.listenTLS, logging.NewPort(log))
	if err != nil {
		return nil, err
	}
	if o.listenTLS.CRLFile != "" {
		go func() {
			for range time.Tick(revocationInterval) {
				credentials.CloseRevoked()
			}
		}()
	}
	dir := filepath.Join(o.dataDir, "fixtures", "proxy")
	return credentials, credentials.SelfSign(dir, []string{o.listenAddr})
}
