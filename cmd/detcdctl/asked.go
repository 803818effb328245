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

// askedMembers are the members that top and report ask, each for itself. People start these in an
// outage. So no question needs a majority, but for a login; nothing is tried again; and a member
// that hangs is not waited for as long as other commands do.
type askedMembers struct {
	app     *app
	config  *clientv3.Config // for all endpoints
	members []*askedMember
	// unlisted says that all members are to be asked, and that none has told yet who they are.
	// Until then the members are those of --endpoints.
	unlisted bool
	// patience is how long a member may take to show that it is there.
	patience time.Duration
	ctx      context.Context
	cancel   context.CancelFunc
}

// askedMember is one endpoint. One goroutine at a time uses it.
type askedMember struct {
	endpoint string
	client   *clientv3.Client // nil: there is none yet
	token    string           // of the last login: it works on when the majority is gone
	who      *pb.Member       // nil: nobody has told yet who is there

	// The rest is what the last greeting has found.
	status *pb.StatusResponse
	list   []*pb.Member // the cluster, as this member knows it
	failed *unanswered
}

// usualPatience leaves top and report time to end within two seconds.
const usualPatience = 1500 * time.Millisecond

// askedMembers are those at the endpoints that the flags name or, with cluster, all members.
func (a *app) askedMembers(cmd *cobra.Command, cluster bool) (*askedMembers, error) {
	config, err := a.config()
	if err != nil {
		return nil, err
	}
	m := &askedMembers{app: a, config: config, unlisted: cluster, patience: usualPatience}
	if a.given(cmd, "command-timeout") {
		m.patience = a.global.commandTimeout
	}
	if a.given(cmd, "dial-timeout") {
		m.patience = max(m.patience, a.global.dialTimeout)
	}
	for _, e := range config.Endpoints {
		m.members = append(m.members, &askedMember{endpoint: e})
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m, nil
}

func (m *askedMembers) close() {
	m.cancel()
	m.disconnect()
}

func (m *askedMembers) disconnect() {
	for _, one := range m.members {
		if one.client != nil {
			_ = one.client.Close()
		}
	}
}

// askAll greets all members at once, and returns what ask makes of each. ask is also called for one
// that has failed; its context has the time of a command.
func askAll[T any](m *askedMembers, ask func(context.Context, *askedMember) T) []T {
	greeted := m.unlisted && !m.list()
	answers := make([]T, len(m.members))
	var asking sync.WaitGroup
	for i, one := range m.members {
		asking.Go(func() {
			if !greeted {
				m.greet(m.ctx, one)
			}
			ctx, cancel := context.WithTimeout(m.ctx, m.app.global.commandTimeout)
			defer cancel()
			answers[i] = ask(one.signed(ctx), one)
		})
	}
	asking.Wait()
	m.identify()
	return answers
}

// list replaces the endpoints by the members that the first one to answer knows of. If none
// answers, it reports false, and each has been greeted.
func (m *askedMembers) list() bool {
	ctx, found := context.WithCancel(m.ctx)
	defer found()
	var asking sync.WaitGroup
	for _, one := range m.members {
		asking.Go(func() {
			if m.greet(ctx, one); len(one.list) > 0 {
				found()
			}
		})
	}
	asking.Wait()
	var all []*askedMember
	for _, who := range m.known() {
		for _, url := range who.GetClientURLs() {
			all = append(all, &askedMember{endpoint: url, who: who})
		}
	}
	if len(all) == 0 {
		return false
	}
	m.disconnect()
	m.members, m.unlisted = all, false
	return true
}

// known are the cluster's members, as the one knows them that has applied most of the log.
func (m *askedMembers) known() (list []*pb.Member) {
	var newest uint64
	for _, one := range m.members {
		if applied := one.status.GetRaftAppliedIndex(); len(one.list) > 0 && applied >= newest {
			newest, list = applied, one.list
		}
	}
	return list
}

// identify notes who is at each endpoint, so that one that does not answer has its name.
func (m *askedMembers) identify() {
	for _, who := range m.known() {
		for _, one := range m.members {
			here := func(url string) bool { return hostOf(url) == hostOf(one.endpoint) }
			if one.status.GetHeader().GetMemberId() == who.GetID() ||
				one.status == nil && slices.ContainsFunc(who.GetClientURLs(), here) {
				one.who = who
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

// greet finds out whether a member is there, and whether it answers this user.
func (m *askedMembers) greet(ctx context.Context, one *askedMember) {
	one.status, one.list, one.failed = nil, nil, nil
	err := m.connect(one)
	if err == nil {
		err = m.askStatus(ctx, one)
	}
	// The login comes second, so that a member that hangs is told from one without a majority.
	if m.needsLogin(one, err) {
		if refused := m.login(ctx, one); refused == nil {
			err = m.askStatus(ctx, one)
		} else if !errors.Is(refused, rpctypes.ErrAuthNotEnabled) {
			// Without a majority, what has worked without a login will do.
			if why := m.explainLogin(refused); err != nil || !why.noLogin || m.isNoUser(ctx, one) {
				one.status, one.list, one.failed = nil, nil, why
				return
			}
		}
	}
	if err != nil {
		one.failed = m.explain(err, m.patience)
		if why, broken := brokenConnection(err); broken && one.failed.advice == "" {
			one.failed.advice = m.app.connectionAdvice(ctx, one.endpoint, why)
		}
	}
}

// needsLogin says whether to log in at a member whose status has ended with err.
func (m *askedMembers) needsLogin(one *askedMember, err error) bool {
	switch {
	case m.config.Username == "" || m.config.Password == "":
		return false
	case err == nil: // by a certificate, perhaps; but --user goes before that
		return one.token == "" && !(m.unlisted && len(one.list) > 0)
	}
	return errors.Is(err, rpctypes.ErrUserEmpty) || errors.Is(err, rpctypes.ErrInvalidAuthToken) ||
		errors.Is(err, rpctypes.ErrAuthOldRevision) || errors.Is(err, rpctypes.ErrPermissionDenied)
}

// connect makes a client that does not wait for its connection, and does not log in by itself.
func (m *askedMembers) connect(one *askedMember) (err error) {
	if one.client != nil {
		return nil
	}
	c := diagnostic(m.config, one.endpoint)
	c.MaxUnaryRetries = 1
	c.Username, c.Password = "", ""
	if !m.app.global.debug { // the command tells what fails
		c.Logger = zap.NewNop()
	}
	// A member that is back shows soon, however long it was away.
	c.DialOptions = append(slices.Clip(c.DialOptions), grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: time.Second, Multiplier: 1, MaxDelay: time.Second},
		MinConnectTimeout: max(m.patience, m.app.global.commandTimeout),
	}))
	one.client, err = clientv3.New(c)
	return err
}

func (m *askedMembers) askStatus(ctx context.Context, one *askedMember) (err error) {
	ctx, cancel := context.WithTimeout(one.signed(ctx), m.patience)
	defer cancel()
	conn := one.client.ActiveConnection()
	one.status, err = pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return rpctypes.Error(err)
	}
	// Not linearizable. A learner refuses it, and then has only its status.
	list, _ := pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{})
	one.list = list.GetMembers()
	return nil
}

// isNoUser reports whether the certificate names no user. It gets a member's status, but no more.
func (m *askedMembers) isNoUser(ctx context.Context, one *askedMember) bool {
	ctx, cancel := context.WithTimeout(ctx, m.patience)
	defer cancel()
	inspect := inspectpb.NewInspectClient(one.client.ActiveConnection())
	_, err := inspect.Activity(ctx, &inspectpb.ActivityRequest{})
	return errors.Is(err, rpctypes.ErrGRPCPermissionDenied)
}

// login gets a token. A member that knows no leader refuses it at once.
func (m *askedMembers) login(ctx context.Context, one *askedMember) error {
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), m.patience)
	defer cancel()
	ask := &pb.AuthenticateRequest{Name: m.config.Username, Password: m.config.Password}
	told, err := pb.NewAuthClient(one.client.ActiveConnection()).Authenticate(ctx, ask)
	one.token = told.GetToken()
	return rpctypes.Error(err)
}

// signed adds the token to the calls that are made with a context.
func (one *askedMember) signed(ctx context.Context) context.Context {
	if one.token == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, one.token)
}
