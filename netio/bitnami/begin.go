package bitnami

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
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
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/netio/logging"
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
// is added first if necessary. Otherwise it bootstraps, from a snapshot if there is one. Until that
// is known, Begin waits and writes nothing. A member that has data keeps it.
func (e *Environment) Begin(ctx context.Context, c *config.Member) error {
	if e == nil {
		return nil
	}
	snapshot, snapshotErr := e.newestSnapshot(c.JoinExisting) // a join does not need the snapshot
	if snapshot != "" && isMarkedStale(c) {
		c.Logger.Warn("the snapshot is not restored, as a peer may have later writes; if all "+
			"data is lost, stop all members and delete their data directories",
			zap.String("path", snapshot))
		snapshot = ""
	}
	aborted := snapshot != "" && boot.NeverBootstrapped(disk.System, c.DataDir, c.WALDir)
	isNew := datadir.CheckMemberDir(disk.System,
		c.DataDir) != nil // though it may hold foreign files
	if !aborted && !isNew && !datadir.Vacant(disk.System, c.DataDir) {
		return nil
	}
	joined, err := e.awaitCluster(ctx, c, snapshot != "", snapshotErr)
	switch {
	case err != nil:
		return err
	case joined:
		return clearAbortedBootstrap(c)
	case snapshot != "":
		err = clearAbortedBootstrap(c)
		if err != nil {
			return err
		}
		return restore(snapshot, c, e.keepRevisions && snapshot == e.initSnapshot)
	case snapshotErr == nil && e.snapshotDir != "" && !isMarkedStale(c):
		c.Logger.Warn("ETCD_DISASTER_RECOVERY found no snapshot db-*; starting without data",
			zap.String("path", e.snapshotDir))
	}
	return snapshotErr
}

// awaitCluster waits until this pod can join a cluster (true), or may bootstrap one (false).
//
// Unreachable peers do not prove that there is no cluster: after a scale-up, the new pods can be a
// quorum by themselves. So only the first pod (see bootstrapPod) bootstraps if no peer responds,
// and the others follow it.
func (e *Environment) awaitCluster(ctx context.Context, c *config.Member, canRestore bool,
	snapshotErr error) (bool, error) {
	if len(e.otherPods(c)) == 0 {
		return c.JoinExisting, nil // the server reports the lack of peers
	}
	peerTLS, err := tls.Open(c.PeerTLS, logging.NewPort(c.Logger))
	if err != nil {
		return false, err
	}
	bootstrapPod := e.bootstrapPod(c)
	mayBootstrap := !c.JoinExisting || canRestore
	existed := c.JoinExisting
	lastSeen := time.Now()
	sawBootstrapPod := false
	var lastWarning time.Time
	for {
		statuses := e.queryPeers(ctx, c, peerTLS)
		members := statuses.members()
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

// newestSnapshot returns the snapshot to restore, or "". Periodic snapshots, whose names sort by
// time, take precedence over the initial one. That one is too old if the cluster has existed.
func (e *Environment) newestSnapshot(existed bool) (string, error) {
	if e.snapshotDir != "" {
		files, err := os.ReadDir(e.snapshotDir)
		if err != nil {
			return "", fmt.Errorf("ETCD_DISASTER_RECOVERY cannot list snapshots: %w; mount the "+
				"directory, or correct ETCD_SNAPSHOTS_DIR", err)
		}
		for _, file := range slices.Backward(files) {
			// An interrupted `snapshot save` leaves NAME.part.
			if strings.HasPrefix(file.Name(), "db-") && !strings.HasSuffix(file.Name(), ".part") {
				return filepath.Join(e.snapshotDir, file.Name()), nil
			}
		}
	}
	if existed {
		return "", nil
	}
	return e.initSnapshot, nil
}

// restore creates the data directory for a new cluster. Every member does the same.
func restore(snapshot string, c *config.Member, keepRevisions bool) error {
	// A restore refuses an existing --wal-dir, which may be a mount point. If that holds no WAL,
	// restore into the data directory: the member moves the WAL at its first start.
	walDir := c.WALDir
	if _, hasWAL := datadir.FindLog(disk.System, walDir); !hasWAL && disk.System.Exists(walDir) {
		walDir = ""
	}
	result, err := offlinedir.RestoreBackup(offlinedir.RestoreOptions{
		Path: snapshot, Name: c.Name, DataDir: c.DataDir, WALDir: walDir,
		InitialCluster: c.InitialCluster, InitialClusterToken: c.InitialClusterToken, AdvertisePeerURLs: c.AdvertisePeerURLs,
		KeepRevisions: keepRevisions,
	})
	if err != nil {
		return fmt.Errorf("restore snapshot %s: %w", snapshot, err)
	}
	c.Logger.Info("bootstrapping the cluster from a snapshot", zap.String("path", snapshot), zap.Int64("revision", result.Revision))
	return nil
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
	self := slices.IndexFunc(peerMembers, func(m *pb.Member) bool { return hasPeerURLs(m, ownURLs) })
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
		name := m.Name
		if hasPeerURLs(m, ownURLs) {
			name = c.Name
		} else if name == "" {
			continue // it has not started yet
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
	ownURLs := sortedPeerURLs(c)
	if slices.ContainsFunc(members, func(m *pb.Member) bool { return hasPeerURLs(m, ownURLs) }) {
		return members, nil
	}
	added, err := client.MemberAddAsLearner(ctx, ownURLs)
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
