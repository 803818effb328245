package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/client/pkg/v3/logutil"
	"go.etcd.io/etcd/client/pkg/v3/srv"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/grpclog"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/cmd/internal/cleartext"
)

// logger returns the client's logger. It writes JSON to stderr, as etcdctl's does, but on a
// terminal only with --debug.
func (a *app) logger() *zap.Logger {
	if !a.clientLogs && !a.global.debug {
		return zap.NewNop()
	}
	log, err := logutil.CreateDefaultZapLogger(zap.InfoLevel)
	if err != nil {
		return zap.NewNop()
	}
	return log
}

// setGRPCLog limits gRPC's log to errors unless debug is set, as reconnects are normal. The log is
// process-wide, so only main may set it, once.
func setGRPCLog(w io.Writer, debug bool) {
	if debug {
		grpclog.SetLoggerV2(grpclog.NewLoggerV2WithVerbosity(w, w, w, 4))
		return
	}
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, w))
}

// config returns the client configuration from the global flags. It prompts for a missing password.
func (a *app) config() (*clientv3.Config, error) {
	g := &a.global
	endpoints, err := a.endpoints()
	if err != nil {
		return nil, err
	}
	spec := &clientv3.ConfigSpec{
		Endpoints:          endpoints,
		DialTimeout:        g.dialTimeout,
		KeepAliveTime:      g.keepAliveTime,
		KeepAliveTimeout:   g.keepAliveTimeout,
		MaxCallSendMsgSize: g.maxRequestBytes,
		MaxCallRecvMsgSize: g.maxRecvBytes,
		Secure: &clientv3.SecureConfig{
			Cert: g.cert, Key: g.key, Cacert: g.cacert, InsecureTransport: g.insecureTransport, InsecureSkipVerify: g.insecureSkipVerify,
		},
	}
	if !g.insecureDiscovery { // certificates must then be valid for the domain
		spec.Secure.ServerName = g.discoverySRV
	}
	spec.Auth, err = a.credentials(g.user, g.password, g.token, "Password: ")
	if err != nil {
		return nil, err
	}
	if spec.Auth != nil && spec.Auth.Username == g.user {
		g.password = spec.Auth.Password // prompt only once per command
	}
	return a.configFromSpec(spec)
}

func (a *app) configFromSpec(spec *clientv3.ConfigSpec) (*clientv3.Config, error) {
	config, err := clientv3.NewClientConfig(spec, a.logger())
	if err != nil {
		return nil, failure{exitBadArgs, err}
	}
	if !a.clientLogs && !a.global.debug {
		config.Logger = zap.NewNop()
	}
	if a.bulk {
		config.DialOptions = append(config.DialOptions, bulkDialOptions()...)
	}
	// A login that was given for TLS endpoints is not sent to a plain one of the member list.
	inClear := func(endpoint string) bool { return !cleartext.Encrypts(config, endpoint) }
	loginOverTLS := spec.Auth != nil && !slices.ContainsFunc(config.Endpoints, inClear)
	if !spec.Secure.InsecureTransport || loginOverTLS {
		if err := cleartext.Forbid(config); err != nil {
			return nil, failure{exitBadArgs, err}
		}
		a.requiresTLS = true
	}
	a.lastConfig = config
	return config, nil
}

// credentials parses user as name or name:password, and prompts for a missing password. It returns
// nil for no authentication.
func (a *app) credentials(user, password, token, prompt string) (*clientv3.AuthConfig, error) {
	switch {
	case token != "":
		return &clientv3.AuthConfig{Token: token}, nil
	case user == "":
		return nil, nil
	case password != "":
		return &clientv3.AuthConfig{Username: user, Password: password}, nil
	}
	name, password, found := strings.Cut(user, ":")
	if !found {
		entered, err := a.promptPassword(prompt)
		if err != nil {
			return nil, orFailure(err, exitError)
		}
		password = entered
	}
	return &clientv3.AuthConfig{Username: name, Password: password}, nil
}

// endpoints returns the endpoints from --discovery-srv or, if there are none, --endpoints.
func (a *app) endpoints() ([]string, error) {
	if a.global.discoverySRV != "" {
		found, err := srv.GetClient("etcd-client", a.global.discoverySRV, a.global.discoverySRVName)
		if err != nil {
			return nil, failure{exitError, err}
		}
		if filtered := a.filterInsecure(found.Endpoints); len(filtered) > 0 {
			return filtered, nil
		}
	}
	endpoints := make([]string, len(a.global.endpoints))
	for i, e := range a.global.endpoints {
		endpoints[i] = strings.TrimSpace(e)
	}
	return endpoints, nil
}

// filterInsecure drops endpoints without TLS if --insecure-discovery=false.
func (a *app) filterInsecure(discovered []string) (endpoints []string) {
	for _, e := range discovered {
		if !a.global.insecureDiscovery && strings.HasPrefix(e, "http://") {
			fmt.Fprintf(a.stderr, "ignoring discovered insecure endpoint %q\n", e)
			continue
		}
		endpoints = append(endpoints, e)
	}
	return endpoints
}

// client connects to the configured endpoints.
func (a *app) client() (*clientv3.Client, error) {
	config, err := a.config()
	if err != nil {
		return nil, err
	}
	return dial(config)
}

func dial(config *clientv3.Config) (*clientv3.Client, error) {
	if err := cleartext.CheckList(config); err != nil {
		return nil, failure{exitBadArgs, err}
	}
	c, err := clientv3.New(*config)
	if err != nil {
		return nil, failure{exitBadConnection, err}
	}
	return c, nil
}

// errPlainURL replaces gRPC's refusal, which advises a change of the program.
var errPlainURL = errors.New("this URL has no TLS, which --insecure-transport=false or a login " +
	"for TLS endpoints requires")

// dialMember is dial for a configuration of endpointConfigs. errPlainURL concerns only that
// endpoint, so the caller goes on to the others.
func (a *app) dialMember(config *clientv3.Config) (*clientv3.Client, error) {
	if a.requiresTLS && !cleartext.Encrypts(config, config.Endpoints[0]) {
		return nil, errPlainURL
	}
	return dial(config)
}

// commandContext returns a context with the command timeout.
func (a *app) commandContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), a.global.commandTimeout)
}

// call makes one short request and prints the response. The default exit code of its errors is
// exitError.
func (a *app) call(cmd *cobra.Command, request func(context.Context, *clientv3.Client) (show.Printable, error)) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	return a.callAfterSetup(request)
}

// callAfterSetup is call for a command that has already called setup.
func (a *app) callAfterSetup(request func(context.Context, *clientv3.Client) (show.Printable, error)) error {
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := a.commandContext()
	defer cancel()
	progress := a.startProgress(func() string { return "waiting for " + strings.Join(c.Endpoints(), ", ") })
	answer, err := request(ctx, c)
	progress.stop()
	if err != nil {
		return orFailure(err, exitError)
	}
	return a.print(answer)
}
