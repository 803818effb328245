package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
	"github.com/detcd/detcd/cmd/detcd-torture/load"
	"github.com/detcd/detcd/cmd/detcd-torture/protocol"
)

// restoreEveryRounds is the interval between restore checks.
const restoreEveryRounds = 3

// faultFree runs well-behaved clients without faults, and checks the members after the clients
// disconnect.
func (r *run) faultFree(round int) error {
	defer r.beginSpan("fault-free")()
	if err := r.recoverCluster(); err != nil {
		return err
	}
	if r.setup.quota > 0 { // the storm may have ended just below the quota
		if err := r.retry("compact", r.undamagedMember(), r.world.CompactAll); err != nil {
			return err
		}
		if err := r.clearAlarms(); err != nil {
			return err
		}
	}
	if err := r.checkAllServe(); err != nil {
		return err
	}
	// These failures do not affect other checks, so all are reported.
	var failures error
	p := r.runPhase(r.testbed, faultFreePlan, r.rand.Uint64(), func(p *load.Phase) error {
		r.sleep(faultFreeDuration)
		failures = r.checkDiskUsage() // under load, as a busy cluster is never idle
		return p.AwaitServed()
	})
	failures = errors.Join(failures, checkErrorKinds(p.Errors.Kinds(), r.etcdErrors))
	checks := []func() error{r.checkLeasesExpire, r.checkHashes, r.fill, r.checkLeaks}
	if round%restoreEveryRounds == 1 {
		checks = append(checks, r.checkRestore)
	}
	for _, check := range checks {
		if r.ctx.Err() != nil {
			break
		}
		if err := check(); err != nil {
			return errors.Join(failures, err)
		}
	}
	return failures
}

// checkAllServe runs load.SmokeTest against each member.
func (t *testbed) checkAllServe() error {
	for _, m := range t.cluster.Members {
		err := t.withConn(m, func(conn *protocol.Conn) error { return load.SmokeTest(t.runCtx, conn) })
		if err != nil {
			return fmt.Errorf("%s failed the smoke test: %w", m.Name, err)
		}
	}
	return nil
}

func (t *testbed) checkLeasesExpire() error {
	const desc = "all leases expire"
	return t.retry(desc, t.undamagedMember(), func(ctx context.Context, conn *protocol.Conn) error {
		resp, err := pb.NewLeaseClient(conn).LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
		if n := len(resp.GetLeases()); n > 0 {
			return fmt.Errorf("%d are left, such as %x", n, resp.Leases[0].ID)
		}
		return err
	})
}

// checkHashes checks that all members have the same KV hash. No client may be writing or
// compacting.
func (t *testbed) checkHashes() error {
	var first *pb.HashKVResponse
	for _, m := range t.cluster.Members {
		var hash *pb.HashKVResponse
		getHash := func(ctx context.Context, conn *protocol.Conn) error {
			revision, err := load.Revision(ctx, conn)
			if err != nil {
				return err
			}
			r := &pb.HashKVRequest{Revision: cmp.Or(first.GetHashRevision(), revision)}
			hash, err = pb.NewMaintenanceClient(conn).HashKV(ctx, r)
			if err == nil && first != nil && hash.CompactRevision != first.CompactRevision {
				return fmt.Errorf("it has compacted to %d, and m0 to %d",
					hash.CompactRevision, first.CompactRevision)
			}
			return err
		}
		switch err := t.retry(m.Name+" returns its hash", m, getHash); {
		case err != nil:
			return err
		case first == nil:
			first = hash
		case hash.Hash != first.Hash:
			return fmt.Errorf("members differ at revision %d: m0 has the hash %d, %s has %d",
				first.HashRevision, first.Hash, m.Name, hash.Hash)
		}
	}
	return nil
}

// checkRestore restores a snapshot into a new cluster, which must serve and have the same keys.
func (r *run) checkRestore() error {
	defer r.beginSpan("restore from a snapshot")()
	ctx, cancel := context.WithTimeout(r.ctx, 5*load.OpTimeout)
	defer cancel()
	file := r.path("backup.db")
	var revision int64
	err := r.withConn(r.undamagedMember(), func(conn *protocol.Conn) (err error) {
		if revision, err = load.Revision(ctx, conn); err != nil {
			return err
		}
		f, err := os.Create(file)
		if err != nil {
			return err
		}
		return errors.Join(load.Backup(ctx, conn, f), f.Close())
	})
	if err != nil {
		return fmt.Errorf("save a snapshot: %w", err)
	}
	if err := r.compareRestored(ctx, revision, "snapshot", "restore", file); err != nil {
		return err
	}
	return errors.Join(os.Remove(file), os.RemoveAll(r.path("restored")))
}

// compareRestored restores a cluster with a command of the offline tool, and compares its keys at a
// revision with the original's.
func (r *run) compareRestored(ctx context.Context, revision int64, command ...string) error {
	got, err := r.restore(ctx, command, revision)
	if err != nil {
		return fmt.Errorf("restored cluster: %w", err)
	}
	switch want, err := r.contentHash(ctx, revision); {
	case err != nil:
		return err
	case got != want:
		return fmt.Errorf("at revision %d the restored cluster has %s, want %s",
			revision, got, want)
	}
	return nil
}

// restore starts a restored cluster, and returns its content hash at a revision.
func (r *run) restore(ctx context.Context, command []string, revision int64) (string, error) {
	tb, err := r.newTestbed("restored", r.server, 1)
	if err != nil {
		return "", err
	}
	defer tb.cluster.Close()
	if r.setup.auth {
		tb.setLogins()
	}
	if err := tb.cluster.Restore(ctx, command...); err != nil {
		return "", err
	}
	if err := tb.recoverCluster(); err != nil {
		return "", err
	}
	r.sleep(2 * time.Second) // members check their space once a second
	if err := tb.checkAllServe(); err != nil {
		return "", err
	}
	got, err := tb.contentHash(ctx, revision)
	return got, errors.Join(err, r.checkMemory(tb.cluster.Members[0]))
}

func (t *testbed) contentHash(ctx context.Context, revision int64) (hash string, err error) {
	err = t.withConn(t.undamagedMember(), func(conn *protocol.Conn) error {
		hash, err = load.Contents(ctx, conn, revision)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("list all keys: %w", err)
	}
	return hash, nil
}

// runOnEtcd runs the fault-free load on stock etcd, to learn which errors are normal.
func (r *run) runOnEtcd() error {
	defer r.beginSpan("fault-free load on etcd")()
	tb, err := r.newTestbed("etcd", *r.etcd, r.setup.members)
	if err != nil {
		return err
	}
	defer tb.cluster.Close()
	tb.world.BulkKeys = min(tb.world.BulkKeys, 200) // the fault-free load never reads more at once
	if err := tb.bootstrap(r.setup.auth); err != nil {
		return fmt.Errorf("etcd: %w", err)
	}
	p := r.runPhase(tb, faultFreePlan, 0, func(p *load.Phase) error {
		r.sleep(2 * faultFreeDuration)
		return p.AwaitServed()
	})
	r.etcdErrors = p.Errors.Kinds()
	if r.ctx.Err() != nil {
		return nil
	}
	cluster.Kill(tb.cluster.Members...)
	return os.RemoveAll(r.path("etcd"))
}
