package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/metadata"

	"github.com/detcd/detcd/node/inspectpb"
)

// prober are the members that top and report ask, each for itself. People start these in an
// outage. So no question needs a majority, but for a login; nothing is tried again; and a member
// that hangs is not waited for as long as other commands do.
type prober struct {
	app     *app
	config  *clientv3.Config // for all endpoints
	members []*probedMember
	// needsDiscovery says that all members are to be asked, and that none has told yet who they are.
	// Until then the members are those of --endpoints.
	needsDiscovery bool
	// timeout is how long a member may take to show that it is there.
	timeout time.Duration
	ctx     context.Context
	cancel  context.CancelFunc
}

// probedMember is one endpoint. One goroutine at a time uses it.
type probedMember struct {
	endpoint string
	client   *clientv3.Client // nil: there is none yet
	token    string           // of the last login: it works on when the majority is gone
	info     *pb.Member       // nil: nobody has told yet who is there

	// The rest is what the last greeting has found.
	status     *pb.StatusResponse
	memberList []*pb.Member // the cluster, as this member knows it
	err        *probeError
}

// defaultProbeTimeout leaves top and report time to end within two seconds.
const defaultProbeTimeout = 1500 * time.Millisecond

// newProber are those at the endpoints that the flags name or, with cluster, all members.
func (a *app) newProber(cmd *cobra.Command, cluster bool) (*prober, error) {
	config, err := a.config()
	if err != nil {
		return nil, err
	}
	m := &prober{app: a, config: config, needsDiscovery: cluster, timeout: defaultProbeTimeout}
	if a.isFlagSet(cmd, "command-timeout") {
		m.timeout = a.global.commandTimeout
	}
	if a.isFlagSet(cmd, "dial-timeout") {
		m.timeout = max(m.timeout, a.global.dialTimeout)
	}
	for _, e := range config.Endpoints {
		m.members = append(m.members, &probedMember{endpoint: e})
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m, nil
}

func (m *prober) close() {
	m.cancel()
	m.disconnect()
}

func (m *prober) disconnect() {
	for _, member := range m.members {
		if member.client != nil {
			_ = member.client.Close()
		}
	}
}

// queryAll greets all members at once, and returns what ask makes of each. ask is also called for one
// that has failed; its context has the time of a command.
func queryAll[T any](m *prober, query func(context.Context, *probedMember) T) []T {
	probed := m.needsDiscovery && !m.discover()
	results := make([]T, len(m.members))
	var wg sync.WaitGroup
	for i, member := range m.members {
		wg.Go(func() {
			if !probed {
				m.probe(m.ctx, member)
			}
			ctx, cancel := context.WithTimeout(m.ctx, m.app.global.commandTimeout)
			defer cancel()
			results[i] = query(member.withToken(ctx), member)
		})
	}
	wg.Wait()
	m.identify()
	return results
}

// discover replaces the endpoints by the members that the first one to answer knows of. If none
// answers, it reports false, and each has been greeted.
func (m *prober) discover() bool {
	ctx, cancel := context.WithCancel(m.ctx)
	defer cancel()
	var wg sync.WaitGroup
	for _, member := range m.members {
		wg.Go(func() {
			if m.probe(ctx, member); len(member.memberList) > 0 {
				cancel()
			}
		})
	}
	wg.Wait()
	var all []*probedMember
	for _, info := range m.newestMemberList() {
		for _, url := range info.GetClientURLs() {
			all = append(all, &probedMember{endpoint: url, info: info})
		}
	}
	if len(all) == 0 {
		return false
	}
	m.disconnect()
	m.members, m.needsDiscovery = all, false
	return true
}

// newestMemberList are the cluster's members, as the one knows them that has applied most of the log.
func (m *prober) newestMemberList() (list []*pb.Member) {
	var newest uint64
	for _, member := range m.members {
		if applied := member.status.GetRaftAppliedIndex(); len(member.memberList) > 0 && applied >= newest {
			newest, list = applied, member.memberList
		}
	}
	return list
}

// identify notes who is at each endpoint, so that one that does not answer has its name.
func (m *prober) identify() {
	for _, info := range m.newestMemberList() {
		for _, member := range m.members {
			matchesEndpoint := func(url string) bool { return hostOf(url) == hostOf(member.endpoint) }
			if member.status.GetHeader().GetMemberId() == info.GetID() ||
				member.status == nil && slices.ContainsFunc(info.GetClientURLs(), matchesEndpoint) {
				member.info = info
			}
		}
	}
}

// hostOf is an endpoint without its scheme, if it has one.
func hostOf(endpoint string) string {
	if _, host, found := strings.Cut(endpoint, "://"); found {
		return host
	}
	return endpoint
}

// probe finds out whether a member is there, and whether it answers this user.
func (m *prober) probe(ctx context.Context, member *probedMember) {
	member.status, member.memberList, member.err = nil, nil, nil
	err := m.connect(member)
	if err == nil {
		err = m.fetchStatus(ctx, member)
	}
	// The login comes second, so that a member that hangs is told from one without a majority.
	if m.needsLogin(member, err) {
		if loginErr := m.login(ctx, member); loginErr == nil {
			err = m.fetchStatus(ctx, member)
		} else if !errors.Is(loginErr, rpctypes.ErrAuthNotEnabled) {
			// Without a majority, what has worked without a login will do.
			if reason := m.explainLogin(loginErr); err != nil || !reason.loginUnavailable || m.certHasNoUser(ctx, member) {
				member.status, member.memberList, member.err = nil, nil, reason
				return
			}
		}
	}
	if err != nil {
		member.err = m.explain(err, m.timeout)
		if reason, broken := connectionError(err); broken && member.err.advice == "" {
			member.err.advice = m.app.connectionAdvice(ctx, member.endpoint, reason)
		}
	}
}

// needsLogin says whether to log in at a member whose status has ended with err.
func (m *prober) needsLogin(member *probedMember, err error) bool {
	switch {
	case m.config.Username == "" || m.config.Password == "":
		return false
	case err == nil: // by a certificate, perhaps; but --user goes before that
		return member.token == "" && !(m.needsDiscovery && len(member.memberList) > 0)
	}
	return errors.Is(err, rpctypes.ErrUserEmpty) || errors.Is(err, rpctypes.ErrInvalidAuthToken) ||
		errors.Is(err, rpctypes.ErrAuthOldRevision) || errors.Is(err, rpctypes.ErrPermissionDenied)
}

// connect makes a client that does not wait for its connection, and does not log in by itself.
func (m *prober) connect(member *probedMember) (err error) {
	if member.client != nil {
		return nil
	}
	c := diagnosticConfig(m.config, member.endpoint)
	c.MaxUnaryRetries = 1
	c.Username, c.Password = "", ""
	if !m.app.global.debug { // the command tells what fails
		c.Logger = zap.NewNop()
	}
	// A member that is back shows soon, however long it was away.
	c.DialOptions = append(slices.Clip(c.DialOptions), grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: time.Second, Multiplier: 1, MaxDelay: time.Second},
		MinConnectTimeout: max(m.timeout, m.app.global.commandTimeout),
	}))
	member.client, err = clientv3.New(c)
	return err
}

func (m *prober) fetchStatus(ctx context.Context, member *probedMember) (err error) {
	ctx, cancel := context.WithTimeout(member.withToken(ctx), m.timeout)
	defer cancel()
	conn := member.client.ActiveConnection()
	member.status, err = pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return rpctypes.Error(err)
	}
	// Not linearizable. A learner refuses it, and then has only its status.
	list, _ := pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{})
	member.memberList = list.GetMembers()
	return nil
}

// certHasNoUser reports whether the certificate names no user. It gets a member's status, but no more.
func (m *prober) certHasNoUser(ctx context.Context, member *probedMember) bool {
	ctx, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()
	inspect := inspectpb.NewInspectClient(member.client.ActiveConnection())
	_, err := inspect.Activity(ctx, &inspectpb.ActivityRequest{})
	return errors.Is(err, rpctypes.ErrGRPCPermissionDenied)
}

// login gets a token. A member that knows no leader refuses it at once.
func (m *prober) login(ctx context.Context, member *probedMember) error {
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), m.timeout)
	defer cancel()
	req := &pb.AuthenticateRequest{Name: m.config.Username, Password: m.config.Password}
	resp, err := pb.NewAuthClient(member.client.ActiveConnection()).Authenticate(ctx, req)
	member.token = resp.GetToken()
	return rpctypes.Error(err)
}

// withToken adds the token to the calls that are made with a context.
func (member *probedMember) withToken(ctx context.Context) context.Context {
	if member.token == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, member.token)
}
