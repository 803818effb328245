package bitnami

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/logging"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/storage/datadir"
)

const (
	// requestTimeout bounds a request to the other pods. retryInterval is the delay before a retry.
	requestTimeout = 3 * time.Second
	retryInterval  = time.Second
	// clusterLostTimeout is how long all pods of an existing cluster must be unreachable before its
	// data counts as lost.
	clusterLostTimeout = 30 * time.Second
	// pollInterval is short enough for a pod to bootstrap together with its bootstrapPod.
	pollInterval = 250 * time.Millisecond
	// warnInterval separates the warnings of a waiting pod.
	warnInterval = 10 * time.Second
)

// Begin prepares the start of a member without data. If its cluster exists, the member joins, and
// is added first if necessary. Otherwise it bootstraps, or gets a recovery from a snapshot in
// options. Until that is known, Begin waits and writes nothing. A member that has data keeps it.
// A recovery that is already in options takes precedence.
func (e *Environment) Begin(ctx context.Context, c *config.Member, options *server.Options) error {
	if e == nil {
		return nil
	}
	sawCluster, explicit := e.sawCluster, options.Recovery
	e.sawCluster = false
	// A peer that has found this disk wiped had the cluster's data, and may only be down.
	stale := disk.System.Exists(filepath.Join(c.DataDir, datadir.MemberName, datadir.StaleName))
	snapshot, snapshotErr := e.newestSnapshot(c.JoinExisting) // a join does not need the snapshot
	if snapshot != "" && stale {
		c.Logger.Warn("the snapshot is not restored, as a peer may have later writes; if all "+
			"data is lost, stop all members and delete their data directories",
			zap.String("path", snapshot))
	}
	mayRestore := !stale && explicit == nil
	aborted := mayRestore && snapshot != "" &&
		boot.NeverBootstrapped(disk.System, c.DataDir, c.WALDir)
	isNew := datadir.CheckMemberDir(disk.System, c.DataDir) != nil // it may hold foreign files
	if !aborted && !isNew && !datadir.Vacant(disk.System, c.DataDir) {
		return nil
	}
	if explicit != nil {
		done, err := boot.DoneRecoveries(disk.System, c.DataDir)
		if !sawCluster && !slices.Contains(done, explicit.ID()) {
			explicit.Check = e.leaveIfUnlisted(explicit.ID(), c)
			return err
		}
		c.JoinExisting = true
	}
	if len(e.otherPods(c)) == 0 {
		c.JoinExisting = c.JoinExisting || sawCluster
	}
	joined, err := e.awaitCluster(ctx, c, func() (bool, error) {
		snapshot, snapshotErr = e.newestSnapshot(c.JoinExisting) // all pods must see the same
		return mayRestore && snapshot != "", snapshotErr
	})
	switch {
	case err != nil || joined:
		return err
	case mayRestore && snapshot != "":
		c.Logger.Info("restoring a snapshot once all initial members have started without data",
			zap.String("path", snapshot))
		options.Recovery = e.restoring(snapshot, c)
	case mayRestore && snapshotErr == nil && e.snapshotDir != "":
		c.Logger.Warn("ETCD_DISASTER_RECOVERY found no snapshot db-*; starting without data",
			zap.String("path", e.snapshotDir))
	}
	return snapshotErr
}

// awaitCluster waits until this pod can join a cluster (true), or may create one (false).
//
// Unreachable peers do not prove that there is no cluster: after a scale-up, the new pods can be a
// quorum by themselves. So only the first pod (see bootstrapPod) bootstraps if no peer responds,
// and the others follow it. A restore waits for the initial members by itself.
func (e *Environment) awaitCluster(ctx context.Context, c *config.Member,
	findSnapshot func() (bool, error)) (bool, error) {
	if len(e.otherPods(c)) == 0 {
		return c.JoinExisting, nil // the server reports the lack of peers
	}
	peerTLS, err := tls.Open(c.PeerTLS, logging.NewPort(c.Logger))
	if err != nil {
		return false, err
	}
	bootstrapPod := e.bootstrapPod(c)
	listsBootstrapPod := bootstrapPod == "" || initialPeers(c)[bootstrapPod] != ""
	mayBootstrap := !c.JoinExisting
	existed := false
	lastSeen := time.Now()
	sawBootstrapPod := false
	var lastWarning time.Time
	for {
		statuses := e.queryPeers(ctx, c, peerTLS)
		members := statuses.members()
		canRestore, snapshotErr := findSnapshot()
		if members == nil && canRestore && listsBootstrapPod {
			return false, ctx.Err()
		}
		if members == nil && bootstrapPod != "" && mayBootstrap {
			// Require two responses: a restarted member has no member list until it replays its
			// WAL.
			err = statuses.checkBootstrapPod(c, bootstrapPod)
			if err == nil && sawBootstrapPod {
				return false, nil
			}
		} else {
			err = e.join(ctx, c, members, canRestore)
			switch {
			case err == nil:
				return true, nil
			case errors.Is(err, errClusterExists):
				existed = true
				lastSeen = time.Now()
			case mayBootstrap && (!existed || time.Since(lastSeen) >= clusterLostTimeout):
				return false, ctx.Err()
			}
		}
		sawBootstrapPod = err == nil
		if err != nil && time.Since(lastWarning) >= warnInterval {
			lastWarning = time.Now()
			c.Logger.Warn("waiting to join the cluster", zap.Error(errors.Join(err, snapshotErr)))
		}
		delay := pollInterval
		if errors.Is(err, errClusterExists) {
			delay = retryInterval // each login costs the cluster a password hash
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}

// errClusterExists is returned for a running cluster that has not added this pod yet.
var errClusterExists = errors.New("a cluster exists, but has not added this pod")

// join adds this pod to the cluster, and configures the member to join it. peerMembers is the
// member list from a peer URL, or nil. The error wraps errClusterExists if any response proves that
// a cluster exists.
func (e *Environment) join(ctx context.Context, c *config.Member, peerMembers []*pb.Member,
	canRestore bool) error {
	ownURLs := sortedPeerURLs(c)
	members, err := e.loginAndEnsureMember(ctx, c)
	authFailed := errors.Is(err, rpctypes.ErrAuthFailed) || errors.Is(err, rpctypes.ErrUserEmpty) ||
		errors.Is(err, rpctypes.ErrPermissionDenied)
	self := indexOfSelf(peerMembers, c)
	switch {
	case err == nil:
	case self >= 0 && (authFailed || !canRestore || !hasStarted(peerMembers[self])):
		// A listed member needs no login. But one that has lost its volume would be marked stale,
		// and never restore the snapshot. So it waits here while the cluster may be lost.
		members = peerMembers
	case errors.Is(err, errClusterExists):
		return err
	case authFailed:
		return fmt.Errorf("%w: %w; set ETCD_ROOT_PASSWORD to root's current password in that "+
			"cluster", errClusterExists, err)
	case peerMembers != nil:
		return fmt.Errorf("%w: %w; if its quorum is lost for good, see "+
			"docs/helm-chart.md#restoring-snapshots", errClusterExists, err)
	default:
		return err
	}
	var cluster []string
	for _, m := range members {
		name := cmp.Or(m.Name, strconv.FormatUint(m.ID, 16)) // it has none until it starts
		if hasPeerURLs(m, ownURLs) {
			name = c.Name
		}
		for _, u := range m.PeerURLs {
			cluster = append(cluster, name+"="+u)
		}
	}
	c.JoinExisting, c.InitialCluster = true, strings.Join(cluster, ",")
	return nil
}

func (e *Environment) loginAndEnsureMember(ctx context.Context, c *config.Member) ([]*pb.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	client, err := e.newClient(ctx, c, e.otherClientURLs(c))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	list, err := client.MemberList(ctx)
	if err != nil {
		return nil, err
	}
	return ensureMember(ctx, client, c, list.Members)
}

// ensureMember adds this pod as a learner, unless it is a member already. It returns all members.
func ensureMember(ctx context.Context, client *clientv3.Client, c *config.Member,
	members []*pb.Member) ([]*pb.Member, error) {
	if indexOfSelf(members, c) >= 0 {
		return members, nil
	}
	added, err := client.MemberAddAsLearner(ctx, sortedPeerURLs(c))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errClusterExists, err)
	}
	c.Logger.Info("this pod was added to the cluster",
		zap.String("member-id", strconv.FormatUint(added.Member.ID, 16)))
	return added.Members, nil
}

func sortedPeerURLs(c *config.Member) (urls []string) {
	for i := range c.AdvertisePeerURLs {
		urls = append(urls, c.AdvertisePeerURLs[i].String())
	}
	return slices.Sorted(slices.Values(urls))
}

func indexOfSelf(members []*pb.Member, c *config.Member) int {
	own := sortedPeerURLs(c)
	return slices.IndexFunc(members, func(m *pb.Member) bool { return hasPeerURLs(m, own) })
}

func hasPeerURLs(m *pb.Member, urls []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(m.PeerURLs)), urls)
}

// otherClientURLs returns the client URLs of the other pods.
func (e *Environment) otherClientURLs(c *config.Member) (urls []string) {
	for _, pod := range e.otherPods(c) {
		urls = append(urls, e.podURL(pod, c.AdvertiseClientURLs[0]))
	}
	return urls
}

// podURL returns another pod's counterpart of one of this pod's URLs.
func (e *Environment) podURL(pod string, own url.URL) string {
	return fmt.Sprintf("%s://%s.%s:%s", own.Scheme, pod, e.domain, own.Port())
}

// newClient returns a client of the other pods. It presents this member's server certificate.
func (e *Environment) newClient(ctx context.Context, c *config.Member, endpoints []string) (*clientv3.Client, error) {
	config := clientv3.Config{Context: ctx, Endpoints: endpoints, DialTimeout: requestTimeout, Logger: zap.NewNop()}
	if e.password != "" {
		config.Username = root
		config.Password = e.password
	}
	if c.AdvertiseClientURLs[0].Scheme == "https" {
		tlsInfo := transport.TLSInfo{CertFile: c.ClientTLS.CertFile, KeyFile: c.ClientTLS.KeyFile, TrustedCAFile: c.ClientTLS.TrustedCAFile}
		// The certificates of auto TLS are self-signed.
		tlsInfo.InsecureSkipVerify = c.ClientTLS.Auto && tlsInfo.CertFile == ""
		var err error
		config.TLS, err = tlsInfo.ClientConfig()
		if err != nil {
			return nil, err
		}
	}
	return clientv3.New(config)
}
