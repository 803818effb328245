package bitnami

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// errWrongVolume is a permanent reason not to rejoin.
var errWrongVolume = errors.New("this pod's volume does not match the running cluster")

// CanRejoin reports whether the member is a pod that knows other pods, as Rejoin requires.
func (e *Environment) CanRejoin(c *config.Member) bool {
	return e != nil && len(e.otherClientURLs(c)) > 0
}

// Rejoin handles a stopped member that was removed from its cluster: a StatefulSet keeps the
// volumes when it scales down. It adds the pod under a new id, and moves the old data aside.
//
// The directory changes identity in one crash-safe exchange. It is never empty, so no restart can
// bootstrap a second cluster or restore a snapshot there.
func (e *Environment) Rejoin(ctx context.Context, c *config.Member) (err error) {
	dir, err := disk.OpenDir(c.DataDir, disk.DirOptions{WALDir: c.WALDir})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	old, _, err := boot.ReadIdentity(disk.System, c.DataDir)
	if err != nil {
		return err
	}
	identity, err := e.awaitNewIdentity(ctx, c, old)
	if err != nil {
		return err
	}
	fresh, err := dir.Staging(false)
	if err != nil {
		return err
	}
	if err := boot.WriteIdentity(disk.System, fresh.Notes, identity); err != nil {
		return err
	}
	kept, err := dir.Exchange(fmt.Sprintf("removed-%x", uint64(old.Self)))
	if err != nil {
		return err
	}
	c.Logger.Warn("this pod's member was removed; it rejoins under a new id, and keeps the old data",
		zap.Strings("kept-in", kept))
	return nil
}

func (e *Environment) awaitNewIdentity(ctx context.Context, c *config.Member,
	old boot.Identity) (boot.Identity, error) {
	for attempt := 1; ; attempt++ {
		identity, err := e.newIdentity(ctx, c, old)
		if err == nil || errors.Is(err, errWrongVolume) {
			return identity, err
		}
		if attempt&(attempt-1) == 0 { // at powers of two
			c.Logger.Warn("waiting to rejoin the cluster", zap.Error(err))
		}
		select {
		case <-time.After(retryInterval):
		case <-ctx.Done():
			return identity, ctx.Err()
		}
	}
}

// newIdentity adds the member that replaces old, or finds the one that an earlier attempt added.
func (e *Environment) newIdentity(ctx context.Context, c *config.Member,
	old boot.Identity) (identity boot.Identity, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	client, err := e.newClient(ctx, c, e.otherClientURLs(c))
	if err != nil {
		return identity, err
	}
	defer client.Close()
	list, err := client.MemberList(ctx)
	if err != nil {
		return identity, err
	}
	identity.Cluster = list.Header.ClusterId
	if identity.Cluster != old.Cluster {
		return identity, fmt.Errorf("%w: it belongs to cluster %x, the other pods to %x; move %s away "+
			"to join them", errWrongVolume, old.Cluster, identity.Cluster, c.DataDir)
	}
	members, err := ensureMember(ctx, client, c, list.Members)
	if err != nil {
		return identity, err
	}
	for _, m := range members {
		id := port.MemberID(m.ID)
		switch {
		case !hasPeerURLs(m, sortedPeerURLs(c)):
			identity.Joins = append(identity.Joins, core.Peer{ID: id, Name: m.Name, PeerURLs: m.PeerURLs})
		case m.Name != "" || id == old.Self: // it may have voted, so its id can't be reused
			return identity, fmt.Errorf("%w: member %x has run at its peer URLs; mount that member's "+
				"volume, or move %s away", errWrongVolume, m.ID, c.DataDir)
		default:
			identity.Self = id
		}
	}
	if identity.Self == 0 {
		return identity, errClusterExists
	}
	return identity, nil
}
