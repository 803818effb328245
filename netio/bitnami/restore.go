package bitnami

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/recovery"
)

// ErrBeginAgain ends a server's start if the facts that Begin decided by have changed. The caller
// repeats Begin and the start, with the original configuration.
var ErrBeginAgain = errors.New("this member leaves the recovery")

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

// restoring returns the recovery from a snapshot. It needs all initial members, and only those
// without data take part, so it acts exactly after a total loss. One member founds the cluster. The
// others then leave the recovery, and join that cluster like any other.
func (e *Environment) restoring(snapshot string, c *config.Member) *server.Recovery {
	return &server.Recovery{
		// From is empty, as the path may differ between members. They compare the content.
		Setting: recovery.Setting{Name: "bitnami-restore", Source: recovery.File, Repeatable: true,
			KeepRevisions: e.keepRevisions && snapshot == e.initSnapshot},
		OpenBackup: func(ctx context.Context) boot.Backup {
			return offlinedir.SnapshotFile(ctx, snapshot)
		},
		Check: func(responses []*recovery.Response) error {
			for _, m := range responses {
				if m.Name == c.Name && m.HasData() { // as in a --wal-dir that was not wiped
					return fmt.Errorf("%s is not restored, as this member has a WAL: see "+
						"docs/offline.md#set-data-aside", snapshot)
				}
				if slices.ContainsFunc(m.MemberList, hasStarted) {
					return e.leaveToJoin(m)
				}
			}
			if newest, _ := e.newestSnapshot(c.JoinExisting); newest != snapshot {
				return fmt.Errorf("%w, as %s is no longer the newest snapshot", ErrBeginAgain,
					snapshot)
			}
			return nil
		},
	}
}

// leaveIfUnlisted returns a Check for the operator's own recovery. If that is long done, a new pod
// must first be added to the cluster.
func (e *Environment) leaveIfUnlisted(
	id string, c *config.Member,
) func([]*recovery.Response) error {
	return func(responses []*recovery.Response) error {
		for _, m := range responses {
			if m.MemberList != nil && slices.Contains(m.Done, id) &&
				indexOfSelf(m.MemberList, c) < 0 {
				return e.leaveToJoin(m)
			}
		}
		return nil
	}
}

func (e *Environment) leaveToJoin(peer *recovery.Response) error {
	e.sawCluster = true
	return fmt.Errorf("%w to join the cluster of %s", ErrBeginAgain, peer.Name)
}
