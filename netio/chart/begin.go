package chart

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/atrest"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/datadir"
)

const (
	// askTimeout bounds one question to the other pods, pause is the time between two.
	askTimeout = 3 * time.Second
	pause      = time.Second
	// lostAfter is how long no pod of a cluster that has existed may answer before its data counts as lost.
	lostAfter = 30 * time.Second
)

// Begin says where a member without data gets it from. If its cluster runs, that is the cluster: a pod that is new there is added first. If it does not run, a new cluster begins, with a snapshot
// if there is one. A member that has data keeps it, whatever there is to restore.
func (e *Environment) Begin(ctx context.Context, c *server.Config) error {
	if e == nil {
		return nil
	}
	snapshot, unreadable := e.newest(c.JoinExisting) // no obstacle to joining a running cluster
	if snapshot != "" && hasVerdict(c) {
		c.Logger.Warn("the snapshot is not restored, as a peer may have later writes; if all "+
			"data is lost, stop all members and delete their data directories",
			zap.String("path", snapshot))
		snapshot = ""
	}
	aborted := snapshot != "" && boot.NeverBootstrapped(disk.System, c.DataDir, c.WALDir)
	if !aborted && !datadir.Vacant(disk.System, c.DataDir) {
		return nil
	}
	asked := time.Now()
	for round := 1; ; round++ {
		joined, err := e.join(ctx, c)
		switch {
		case joined || err == nil && c.JoinExisting: // there is nobody to ask: the server says so
			return clearAbortedBootstrap(c, false)
		case errors.Is(err, errRunning) || c.JoinExisting && (snapshot == "" || time.Since(asked) < lostAfter):
		case snapshot != "":
			if err := clearAbortedBootstrap(c, true); err != nil {
				return err
			}
			return restore(snapshot, c)
		case unreadable == nil && e.snapshots != "" && !hasVerdict(c):
			c.Logger.Warn("ETCD_DISASTER_RECOVERY found no snapshot db-*; starting without data",
				zap.String("path", e.snapshots))
			return nil
		default:
			return unreadable // else a cluster begins
		}
		if round&(round-1) == 0 { // ever more seldom
			c.Logger.Warn("waiting to join the cluster",
				zap.Error(errors.Join(err, unreadable)))
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// newest is the snapshot to begin with; empty: there is none. One that was taken of a running cluster comes before the one that the first cluster began with, which is too old for a cluster that
// has existed. Their names begin with the time.
func (e *Environment) newest(existed bool) (string, error) {
	if e.snapshots != "" {
		taken, err := os.ReadDir(e.snapshots)
		if err != nil {
			return "", fmt.Errorf("ETCD_DISASTER_RECOVERY cannot list snapshots: %w; mount the "+
				"directory, or correct ETCD_SNAPSHOTS_DIR", err)
		}
		for _, file := range slices.Backward(taken) {
			// An interrupted `snapshot save` leaves NAME.part.
			if strings.HasPrefix(file.Name(), "db-") && !strings.HasSuffix(file.Name(), ".part") {
				return filepath.Join(e.snapshots, file.Name()), nil
			}
		}
	}
	if existed {
		return "", nil
	}
	return e.snapshot, nil
}

// restore makes the data of a member of a new cluster. Every member does the same.
func restore(snapshot string, c *server.Config) error {
	done, err := atrest.RestoreBackup(atrest.Restoration{
		Path: snapshot, Name: c.Name, DataDir: c.DataDir, WALDir: c.WALDir,
		InitialCluster: c.InitialCluster, InitialClusterToken: c.InitialClusterToken, AdvertisePeerURLs: c.AdvertisePeerURLs,
	})
	if err != nil {
		return fmt.Errorf("restore snapshot %s: %w", snapshot, err)
	}
	c.Logger.Info("bootstrapping the cluster from a snapshot", zap.String("path", snapshot), zap.Int64("revision", done.Revision))
	return nil
}

// errRunning is returned for a cluster that runs and has not taken this pod in yet.
var errRunning = errors.New("the running cluster refused to add this pod")

// join finds out whether the cluster runs, and has this pod taken in. Then it changes the configuration, so that the member gets its data from there.
func (e *Environment) join(ctx context.Context, c *server.Config) (bool, error) {
	pods := e.others(c)
	if len(pods) == 0 {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	client, err := e.client(ctx, c, pods)
	if err != nil {
		return false, err
	}
	defer client.Close()
	list, err := client.MemberList(ctx)
	if err != nil {
		return false, err
	}
	own := urls(c)
	members, err := enroll(ctx, client, c, list.Members)
	if err != nil {
		return false, err
	}
	var cluster []string
	for _, m := range members {
		name := m.Name
		if reachedAt(m, own) {
			name = c.Name
		} else if name == "" {
			continue // it has not started yet, and can't tell anything
		}
		for _, u := range m.PeerURLs {
			cluster = append(cluster, name+"="+u)
		}
	}
	c.JoinExisting, c.InitialCluster = true, strings.Join(cluster, ",")
	return true, nil
}

// enroll adds this pod as a learner, unless it is among the members. It returns all members.
func enroll(ctx context.Context, client *clientv3.Client, c *server.Config,
	members []*pb.Member) ([]*pb.Member, error) {
	own := urls(c)
	if slices.ContainsFunc(members, func(m *pb.Member) bool { return reachedAt(m, own) }) {
		return members, nil
	}
	added, err := client.MemberAddAsLearner(ctx, own)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errRunning, err)
	}
	c.Logger.Info("this pod was added to the cluster",
		zap.String("member-id", strconv.FormatUint(added.Member.ID, 16)))
	return added.Members, nil
}

func urls(c *server.Config) (all []string) {
	for i := range c.AdvertisePeerURLs {
		all = append(all, c.AdvertisePeerURLs[i].String())
	}
	return slices.Sorted(slices.Values(all))
}

func reachedAt(m *pb.Member, urls []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(m.PeerURLs)), urls)
}

// others are the URLs at which clients reach the other pods: those that the initial cluster names, and those that the StatefulSet made before this one.
func (e *Environment) others(c *server.Config) []string {
	if !e.kubernetes || e.domain == "" || len(c.AdvertiseClientURLs) == 0 {
		return nil
	}
	pods := map[string]bool{}
	for _, member := range strings.Split(c.InitialCluster, ",") {
		name, _, _ := strings.Cut(member, "=")
		pods[strings.TrimSpace(name)] = true
	}
	if number, err := strconv.Atoi(strings.TrimPrefix(e.pod, e.set+"-")); err == nil && e.set != "" {
		for i := range number {
			pods[fmt.Sprintf("%s-%d", e.set, i)] = true
		}
	}
	delete(pods, "")
	delete(pods, c.Name)
	delete(pods, e.pod)
	var all []string
	for _, pod := range slices.Sorted(maps.Keys(pods)) {
		u := c.AdvertiseClientURLs[0]
		all = append(all, fmt.Sprintf("%s://%s.%s:%s", u.Scheme, pod, e.domain, u.Port()))
	}
	return all
}

// client is one of the other pods. It shows the certificate with which this member serves.
func (e *Environment) client(ctx context.Context, c *server.Config, pods []string) (*clientv3.Client, error) {
	config := clientv3.Config{Context: ctx, Endpoints: pods, DialTimeout: askTimeout, Logger: zap.NewNop()}
	if e.password != "" {
		config.Username, config.Password = root, e.password
	}
	if c.AdvertiseClientURLs[0].Scheme == "https" {
		files := transport.TLSInfo{CertFile: c.ClientTLS.CertFile, KeyFile: c.ClientTLS.KeyFile, TrustedCAFile: c.ClientTLS.TrustedCAFile}
		files.InsecureSkipVerify = c.ClientTLS.Auto && files.CertFile == "" // as nobody vouches for such certificates
		var err error
		if config.TLS, err = files.ClientConfig(); err != nil {
			return nil, err
		}
	}
	return clientv3.New(config)
}
