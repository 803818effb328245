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

// A prober queries each member separately, for top, report and follow. Operators run these during
// outages, so only a login needs quorum, no call is retried, and the timeout is shorter than that
// of other commands.
type prober struct {
	app     *app
	config  *clientv3.Config // for all endpoints
	members []*probedMember
	// needsDiscovery is set if all members are to be queried, but no member list has arrived yet.
	// Until then, members holds --endpoints.
	needsDiscovery bool
	// unlisted, if set, has the --endpoints that discovery dropped. Most are aliases of members, but
	// one may belong to another cluster.
	unlisted *unlistedProber
	// timeout bounds each probe of a member.
	timeout time.Duration
	ctx     context.Context
	cancel  context.CancelFunc
}

// A probedMember is one endpoint. It is not safe for concurrent use.
type probedMember struct {
	endpoint string
	client   *clientv3.Client // nil until connect
	token    string           // from the last login; still works after quorum loss
	info     *pb.Member       // nil until a member list identifies the endpoint

	// The results of the last probe.
	status     *pb.StatusResponse
	memberList []*pb.Member // this member's view of the cluster
	err        *probeError
}

// defaultProbeTimeout lets top and report finish within two seconds.
const defaultProbeTimeout = 1500 * time.Millisecond

// newProber returns a prober for the configured endpoints or, with cluster, for all members.
func (a *app) newProber(cmd *cobra.Command, cluster bool) (*prober, error) {
	config, err := a.config()
	if err != nil {
		return nil, err
	}
	pr := &prober{app: a, config: config, needsDiscovery: cluster, timeout: defaultProbeTimeout}
	if a.isFlagSet(cmd, "command-timeout") {
		pr.timeout = a.global.commandTimeout
	}
	if a.isFlagSet(cmd, "dial-timeout") {
		pr.timeout = max(pr.timeout, a.global.dialTimeout)
	}
	for _, e := range config.Endpoints {
		pr.members = append(pr.members, &probedMember{endpoint: e})
	}
	pr.ctx, pr.cancel = context.WithCancel(context.Background())
	return pr, nil
}

func (pr *prober) close() {
	pr.cancel()
	pr.disconnect()
	if pr.unlisted != nil {
		pr.unlisted.close()
	}
}

func (pr *prober) disconnect() {
	for _, member := range pr.members {
		if member.client != nil {
			_ = member.client.Close()
		}
	}
}

// queryAll probes all members concurrently, and returns the result of query for each, also for
// those whose probe failed. query's context has the command timeout.
func queryAll[T any](pr *prober, query func(context.Context, *probedMember) T) []T {
	probed := false
	if pr.needsDiscovery {
		probed = !pr.discover()
	}
	if pr.unlisted != nil {
		pr.unlisted.start()
	}
	results := make([]T, len(pr.members))
	var wg sync.WaitGroup
	for i, member := range pr.members {
		wg.Go(func() {
			if !probed {
				pr.probe(pr.ctx, member)
			}
			ctx, cancel := context.WithTimeout(pr.ctx, pr.app.global.commandTimeout)
			defer cancel()
			results[i] = query(member.withToken(ctx), member)
		})
	}
	wg.Wait()
	pr.identify()
	return results
}

// discover replaces the endpoints with the first member list to arrive. If none arrives, it returns
// false, and every endpoint has been probed.
func (pr *prober) discover() bool {
	ctx, cancel := context.WithCancel(pr.ctx)
	defer cancel()
	var wg sync.WaitGroup
	for _, member := range pr.members {
		wg.Go(func() {
			pr.probe(ctx, member)
			if len(member.memberList) > 0 {
				cancel()
			}
		})
	}
	wg.Wait()
	var all []*probedMember
	for _, info := range pr.newestMemberList() {
		for _, url := range info.GetClientURLs() {
			all = append(all, &probedMember{endpoint: url, info: info})
		}
	}
	if len(all) == 0 {
		return false
	}
	pr.disconnect()
	pr.unlisted = pr.without(all)
	pr.members = all
	pr.needsDiscovery = false
	return true
}

// without returns a prober for the endpoints that a member list lacks, or nil if there are none.
func (pr *prober) without(listed []*probedMember) *unlistedProber {
	rest := &prober{app: pr.app, config: pr.config, timeout: pr.timeout, ctx: pr.ctx}
	for _, member := range pr.members {
		same := func(m *probedMember) bool { return hostOf(m.endpoint) == hostOf(member.endpoint) }
		if !slices.ContainsFunc(listed, same) {
			rest.members = append(rest.members, &probedMember{endpoint: member.endpoint})
		}
	}
	if len(rest.members) == 0 || len(pr.members) == 1 { // a single endpoint has sent the list
		return nil
	}
	return &unlistedProber{prober: rest}
}

// newestMemberList returns the member list of the member with the highest applied index.
func (pr *prober) newestMemberList() (list []*pb.Member) {
	var newest uint64
	for _, member := range pr.members {
		if applied := member.status.GetRaftAppliedIndex(); len(member.memberList) > 0 && applied >= newest {
			newest, list = applied, member.memberList
		}
	}
	return list
}

// identify matches endpoints to members, so that an unresponsive one has a name too.
func (pr *prober) identify() {
	for _, info := range pr.newestMemberList() {
		for _, member := range pr.members {
			matchesEndpoint := func(url string) bool { return hostOf(url) == hostOf(member.endpoint) }
			if member.status.GetHeader().GetMemberId() == info.GetID() ||
				member.status == nil && slices.ContainsFunc(info.GetClientURLs(), matchesEndpoint) {
				member.info = info
			}
		}
	}
}

// hostOf returns endpoint without its scheme.
func hostOf(endpoint string) string {
	if _, host, found := strings.Cut(endpoint, "://"); found {
		return host
	}
	return endpoint
}

// probe checks that a member is reachable and accepts this user.
func (pr *prober) probe(ctx context.Context, member *probedMember) {
	member.status = nil
	member.memberList = nil
	member.err = nil
	err := pr.connect(member)
	if err == nil {
		err = pr.fetchStatus(ctx, member)
	}
	// The login comes after the Status call, to distinguish a hung member from one without quorum.
	if pr.needsLogin(member, err) {
		if loginErr := pr.login(ctx, member); loginErr == nil {
			err = pr.fetchStatus(ctx, member)
		} else if !errors.Is(loginErr, rpctypes.ErrAuthNotEnabled) {
			// Without quorum, a status obtained without a login is enough.
			if explained := pr.explainLogin(loginErr); err != nil || !explained.loginUnavailable || pr.certHasNoUser(ctx, member) {
				member.status = nil
				member.memberList = nil
				member.err = explained
				return
			}
		}
	}
	if err != nil {
		member.err = pr.explain(err, pr.timeout)
		if reason, broken := connectionError(err); broken && member.err.advice == "" {
			member.err.advice = pr.app.connectionAdvice(ctx, member.endpoint, reason)
		}
	}
}

// needsLogin reports whether to log in after the Status call returned err.
func (pr *prober) needsLogin(member *probedMember, err error) bool {
	switch {
	case pr.config.Username == "" || pr.config.Password == "":
		return false
	case err == nil: // a certificate may have sufficed, but --user takes precedence
		return member.token == "" && !(pr.needsDiscovery && len(member.memberList) > 0)
	}
	return errors.Is(err, rpctypes.ErrUserEmpty) || errors.Is(err, rpctypes.ErrInvalidAuthToken) ||
		errors.Is(err, rpctypes.ErrAuthOldRevision) || errors.Is(err, rpctypes.ErrPermissionDenied)
}

// connect creates a client that neither waits for its connection nor logs in.
func (pr *prober) connect(member *probedMember) (err error) {
	if member.client != nil {
		return nil
	}
	c := diagnosticConfig(pr.config, member.endpoint)
	c.MaxUnaryRetries = 1
	c.Username = ""
	c.Password = ""
	if !pr.app.global.debug { // the command reports failures
		c.Logger = zap.NewNop()
	}
	// A constant backoff detects a member's return quickly, even after a long outage.
	c.DialOptions = append(slices.Clip(c.DialOptions), grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: time.Second, Multiplier: 1, MaxDelay: time.Second},
		MinConnectTimeout: max(pr.timeout, pr.app.global.commandTimeout),
	}))
	member.client, err = clientv3.New(c)
	return err
}

func (pr *prober) fetchStatus(ctx context.Context, member *probedMember) (err error) {
	ctx, cancel := context.WithTimeout(member.withToken(ctx), pr.timeout)
	defer cancel()
	conn := member.client.ActiveConnection()
	member.status, err = pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return rpctypes.Error(err)
	}
	// This call is serializable. A learner rejects it, and reports only its status.
	list, _ := pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{})
	member.memberList = list.GetMembers()
	return nil
}

// certHasNoUser reports whether the client certificate names no user, and so permits only Status.
func (pr *prober) certHasNoUser(ctx context.Context, member *probedMember) bool {
	ctx, cancel := context.WithTimeout(ctx, pr.timeout)
	defer cancel()
	inspect := inspectpb.NewInspectClient(member.client.ActiveConnection())
	_, err := inspect.Activity(ctx, &inspectpb.ActivityRequest{})
	return errors.Is(err, rpctypes.ErrGRPCPermissionDenied)
}

// login obtains a token. It fails at once if the member has no leader.
func (pr *prober) login(ctx context.Context, member *probedMember) error {
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), pr.timeout)
	defer cancel()
	req := &pb.AuthenticateRequest{Name: pr.config.Username, Password: pr.config.Password}
	resp, err := pb.NewAuthClient(member.client.ActiveConnection()).Authenticate(ctx, req)
	member.token = resp.GetToken()
	return rpctypes.Error(err)
}

// withToken adds the auth token to ctx.
func (member *probedMember) withToken(ctx context.Context) context.Context {
	if member.token == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, member.token)
}
