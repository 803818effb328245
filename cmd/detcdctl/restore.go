package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
)

const restoreHelp = `Make a key or range what it was at a revision. Keys that were there then come back, keys that have come since are deleted.

First the command shows what changes, as a diff. Then it changes it, by transactions of at most --max-txn-ops keys. Each of them fails if somebody else has
changed one of its keys since the diff was made. Then, or after an interruption, the same command goes on with what is left.

A key that belonged to a lease belongs to it again. If that lease has ended, the key stays as it is now: it would be gone anyway. See also: history.`

// restoreFlags are the flags of restore.
type restoreFlags struct {
	where                request.RangeFlags
	dryRun, keysOnly     bool
	keepNew, endedLeases bool
	revision             int64
	maxTxnOps            int
	view                 viewFlags
}

func (a *app) restoreCommand() *cobra.Command {
	var f restoreFlags
	c := &cobra.Command{
		Use:   "restore [options] <key> [range_end] --revision=<revision>",
		Short: "Make a key, or the keys of a range, what they were at a revision",
		Long:  restoreHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := scanOf(args, &f.where)
			switch {
			case err != nil:
				return err
			case f.revision <= 0:
				return badArgs("--revision says which revision to restore; `%s history` lists those that there are", a.name)
			case f.maxTxnOps <= 0:
				return badArgs("--max-txn-ops must be at least 1")
			}
			return a.restore(cmd, &restoring{restoreFlags: f, keys: keys})
		},
	}
	fs := c.Flags()
	f.where.Register(fs)
	f.view.register(fs)
	fs.Int64Var(&f.revision, "revision", 0, "the `revision` to go back to")
	fs.BoolVar(&f.dryRun, "dry-run", false, "only show what would change")
	fs.BoolVar(&f.keysOnly, "keys-only", false, "show keys without their values")
	fs.BoolVar(&f.keepNew, "keep-new", false, "leave keys alone that were not there at the revision")
	fs.BoolVar(&f.endedLeases, "ended-leases", false, "also bring back deleted keys whose lease has ended, without a lease")
	fs.IntVar(&f.maxTxnOps, "max-txn-ops", 128, "how many keys a transaction may change: at most what the server's flag of this name says")
	return c
}

// restoring is one run of restore.
type restoring struct {
	restoreFlags
	keys keyScan
	plan show.Restoration
	// leases has what is known of leases: whether they have not ended. listed: it has all that there are.
	leases map[int64]bool
	listed bool
}

func (a *app) restore(cmd *cobra.Command, r *restoring) error {
	if err := a.begin(cmd, false); err != nil {
		return err
	}
	client, err := a.client()
	if err != nil {
		return err
	}
	defer client.Close()
	r.keys.client, r.keys.timeout = client, a.global.commandTimeout
	progress := a.progress(func() string { return "comparing" })
	err = r.compare()
	progress.stop()
	if err != nil {
		return orFailure(err, exitError)
	}
	if err := a.print(show.Restore(&r.plan, r.keysOnly, a.view(r.view))); err != nil || r.dryRun || len(r.plan.Changes) == 0 {
		return err
	}
	done, total := 0, len(r.plan.Changes)
	progress = a.progress(func() string { return fmt.Sprintf("restoring %d keys", total) })
	revision := int64(0)
	for part := range r.parts() {
		if revision, err = r.carryOut(part); err != nil {
			break
		}
		done += len(part)
	}
	progress.stop()
	if err != nil {
		return fail(exitError, "%w (%d of %d keys are done; the same command goes on from here)", err, done, total)
	}
	if a.printer.Simple() {
		return a.printer.Printf("Done at revision %d. To take it back, restore revision %d.\n", revision, r.plan.Now)
	}
	return nil
}

// compare finds what has to change.
func (r *restoring) compare() error {
	newest, err := r.keys.newest()
	if err != nil {
		return err
	}
	r.plan.Header, r.plan.Now, r.plan.Revision = newest.Header, newest.Header.Revision, r.revision
	now, stopNow := iter.Pull2(r.keys.at(r.plan.Now))
	defer stopNow()
	then, stopThen := iter.Pull2(r.keys.at(r.revision))
	defer stopThen()
	is, errIs, _ := now()
	was, errWas, _ := then()
	for is != nil || was != nil || errIs != nil || errWas != nil {
		if err := errors.Join(errWas, errIs); err != nil {
			return err
		}
		order := bytes.Compare(is.GetKey(), was.GetKey())
		change := show.Change{Now: is, Then: was}
		if was == nil || is != nil && order < 0 {
			change.Then = nil
		} else if is == nil || order > 0 {
			change.Now = nil
		}
		if change.Now != nil {
			is, errIs, _ = now()
		}
		if change.Then != nil {
			was, errWas, _ = then()
		}
		if err := r.consider(change); err != nil {
			return err
		}
	}
	return nil
}

// consider puts one key into the plan, unless nothing about it is to change.
func (r *restoring) consider(c show.Change) error {
	if c.Then == nil {
		if !r.keepNew {
			r.plan.Changes = append(r.plan.Changes, c)
		}
		return nil
	}
	same := c.Now != nil && bytes.Equal(c.Now.Value, c.Then.Value)
	if same && c.Now.Lease == c.Then.Lease {
		return nil
	}
	lives, err := r.lives(c.Then.Lease)
	switch {
	case err != nil:
		return err
	case lives:
		r.plan.Changes = append(r.plan.Changes, c)
	case c.Now == nil && r.endedLeases:
		c.Then.Lease = 0
		r.plan.Changes = append(r.plan.Changes, c)
	case !same:
		r.plan.LeaseEnded = append(r.plan.LeaseEnded, c.Then)
	}
	return nil
}

// lives says whether a lease has not ended. No lease is one that never does.
func (r *restoring) lives(lease int64) (bool, error) {
	if lives, known := r.leases[lease]; known || lease == 0 {
		return lives || lease == 0, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.keys.timeout)
	defer cancel()
	if r.leases == nil {
		r.leases = map[int64]bool{}
		if all, err := r.keys.client.Leases(ctx); err == nil { // a user who may not list them may still ask for each
			r.listed = true
			for _, l := range all.Leases {
				r.leases[int64(l.ID)] = true
			}
		}
	}
	if !r.listed {
		left, err := r.keys.client.TimeToLive(ctx, clientv3.LeaseID(lease))
		if err != nil {
			return false, err
		}
		r.leases[lease] = left.TTL > 0
	}
	return r.leases[lease], nil
}

// partBytes is how large a transaction may become: a server takes requests of 1.5 MiB unless it is told otherwise. opBytes is what an operation takes beside its
// keys and values, at most.
const (
	partBytes = 1 << 20
	opBytes   = 100
)

// parts are the changes that go into one transaction each. One that is too large by itself has its own.
func (r *restoring) parts() iter.Seq[[]show.Change] {
	return func(yield func([]show.Change) bool) {
		first, size := 0, 0
		for i, c := range r.plan.Changes {
			bytes := 3*len(c.Key()) + len(c.Then.GetValue()) + opBytes
			if i > first && (i-first == r.maxTxnOps || size+bytes > partBytes) {
				if !yield(r.plan.Changes[first:i]) {
					return
				}
				first, size = i, 0
			}
			size += bytes
		}
		yield(r.plan.Changes[first:])
	}
}

// carryOut makes changes in one transaction, if none of the keys has changed since they were compared. It returns the revision of that.
func (r *restoring) carryOut(changes []show.Change) (revision int64, err error) {
	var guards []clientv3.Cmp
	var do, look []clientv3.Op
	for _, c := range changes {
		key := string(c.Key())
		guards = append(guards, clientv3.Compare(clientv3.ModRevision(key), "=", c.Now.GetModRevision())) // 0: it is not there
		look = append(look, clientv3.OpGet(key, clientv3.WithKeysOnly()))
		if c.Then == nil {
			do = append(do, clientv3.OpDelete(key))
		} else {
			do = append(do, clientv3.OpPut(key, string(c.Then.Value), clientv3.WithLease(clientv3.LeaseID(c.Then.Lease))))
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.keys.timeout)
	defer cancel()
	response, err := r.keys.client.Txn(ctx).If(guards...).Then(do...).Else(look...).Commit()
	if err != nil {
		return 0, err
	}
	if response.Succeeded {
		return response.Header.Revision, nil
	}
	for i, c := range changes {
		var is *mvccpb.KeyValue
		if found := response.Responses[i].GetResponseRange().GetKvs(); len(found) > 0 {
			is = found[0]
		}
		if is.GetModRevision() != c.Now.GetModRevision() {
			return 0, fmt.Errorf("somebody else has changed %q meanwhile", c.Key())
		}
	}
	return 0, errors.New("somebody else has changed a key meanwhile")
}
