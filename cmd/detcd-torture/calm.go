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
	"github.com/detcd/detcd/cmd/detcd-torture/way"
)

// restoreEach is in how many rounds a backup is restored once.
const restoreEach = 3

// calm is polite clients without faults. Then everybody leaves, and the members are examined.
func (r *run) calm(round int) error {
	defer r.span("calm")()
	if err := r.mend(); err != nil {
		return err
	}
	if r.setup.quota > 0 { // the storm may have ended just below it
		if err := r.insist("a compaction", r.sound(), r.world.CompactAll); err != nil {
			return err
		}
		if err := r.makeRoom(); err != nil {
			return err
		}
	}
	if err := r.serveAll(); err != nil {
		return err
	}
	// These findings harm no other check, so all of them are told.
	var found error
	p := r.during(r.site, calmPlan, r.rand.Uint64(), func(p *load.Phase) error {
		r.rest(calmLength)
		found = r.checkDisks() // under load: a busy cluster never rests
		return p.AwaitServed()
	})
	found = errors.Join(found, onlyKnown(p.Errors.Kinds(), r.etcdErrors))
	checks := []func() error{r.checkLeasesEnd, r.checkHashes, r.fill, r.checkHoldings}
	if round%restoreEach == 1 {
		checks = append(checks, r.checkRestore)
	}
	for _, check := range checks {
		if r.ctx.Err() != nil {
			break
		}
		if err := check(); err != nil {
			return errors.Join(found, err)
		}
	}
	return found
}

// serveAll has a polite client come to each member.
func (s *site) serveAll() error {
	for _, m := range s.cluster.Members {
		err := s.at(m, func(conn *way.Conn) error { return load.Polite(s.runs, conn) })
		if err != nil {
			return fmt.Errorf("%s does not serve a polite client: %w", m.Name, err)
		}
	}
	return nil
}

func (s *site) checkLeasesEnd() error {
	const what = "leases that nobody renews end"
	return s.insist(what, s.sound(), func(ctx context.Context, conn *way.Conn) error {
		left, err := pb.NewLeaseClient(conn).LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
		if n := len(left.GetLeases()); n > 0 {
			return fmt.Errorf("%d are left, such as %x", n, left.Leases[0].ID)
		}
		return err
	})
}

// checkHashes wants the same hash of all members. Nobody writes or compacts any more.
func (s *site) checkHashes() error {
	var first *pb.HashKVResponse
	for _, m := range s.cluster.Members {
		var hash *pb.HashKVResponse
		ask := func(ctx context.Context, conn *way.Conn) error {
			at, err := load.Revision(ctx, conn)
			if err != nil {
				return err
			}
			r := &pb.HashKVRequest{Revision: cmp.Or(first.GetHashRevision(), at)}
			hash, err = pb.NewMaintenanceClient(conn).HashKV(ctx, r)
			if err == nil && first != nil && hash.CompactRevision != first.CompactRevision {
				return fmt.Errorf("it has compacted to %d, and m0 to %d",
					hash.CompactRevision, first.CompactRevision)
			}
			return err
		}
		switch err := s.insist(m.Name+" tells its hash", m, ask); {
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

// checkRestore makes a new cluster of a backup. It must serve, and have the same keys.
func (r *run) checkRestore() error {
	defer r.span("a backup is restored")()
	ctx, cancel := context.WithTimeout(r.ctx, 5*load.Patience)
	defer cancel()
	file := r.path("backup.db")
	var revision int64
	err := r.at(r.sound(), func(conn *way.Conn) (err error) {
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
		return fmt.Errorf("a polite client takes a backup: %w", err)
	}
	if err := r.compareRestored(ctx, revision, "snapshot", "restore", file); err != nil {
		return err
	}
	return errors.Join(os.Remove(file), os.RemoveAll(r.path("restored")))
}

// compareRestored wants the cluster's keys at a revision of the one that a command of the offline
// tool makes.
func (r *run) compareRestored(ctx context.Context, revision int64, command ...string) error {
	got, err := r.restore(ctx, command, revision)
	if err != nil {
		return fmt.Errorf("the cluster that is restored from a backup: %w", err)
	}
	switch want, err := r.contents(ctx, revision); {
	case err != nil:
		return err
	case got != want:
		return fmt.Errorf("at revision %d a restored backup has %s, and not %s",
			revision, got, want)
	}
	return nil
}

// restore returns the contents of a backup at a revision.
func (r *run) restore(ctx context.Context, command []string, revision int64) (string, error) {
	s, err := r.newSite("restored", r.server, 1)
	if err != nil {
		return "", err
	}
	defer s.cluster.Close()
	if r.setup.users {
		s.haveUsers()
	}
	if err := s.cluster.Restore(ctx, command...); err != nil {
		return "", err
	}
	if err := s.mend(); err != nil {
		return "", err
	}
	r.rest(2 * time.Second) // members look at their space once a second
	if err := s.serveAll(); err != nil {
		return "", err
	}
	got, err := s.contents(ctx, revision)
	return got, errors.Join(err, r.checkMemory(s.cluster.Members[0]))
}

func (s *site) contents(ctx context.Context, revision int64) (all string, err error) {
	err = s.at(s.sound(), func(conn *way.Conn) error {
		all, err = load.Contents(ctx, conn, revision)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("a polite client reads all keys, page by page: %w", err)
	}
	return all, nil
}

// askEtcd runs the calm load on stock etcd, to learn which errors are normal.
func (r *run) askEtcd() error {
	defer r.span("the calm load on etcd")()
	s, err := r.newSite("etcd", *r.etcd, r.setup.members)
	if err != nil {
		return err
	}
	defer s.cluster.Close()
	s.world.BulkKeys = min(s.world.BulkKeys, 200) // the calm load never asks for more at once
	if err := s.found(r.setup.users); err != nil {
		return fmt.Errorf("etcd: %w", err)
	}
	p := r.during(s, calmPlan, 0, func(p *load.Phase) error {
		r.rest(2 * calmLength)
		return p.AwaitServed()
	})
	if r.etcdErrors = p.Errors.Kinds(); r.ctx.Err() != nil {
		return nil
	}
	cluster.Kill(s.cluster.Members...)
	return os.RemoveAll(r.path("etcd"))
}
