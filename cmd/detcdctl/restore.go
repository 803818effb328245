package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/cmd/internal/backups"
	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/statemachine/inspect"
)

const restoreHelp = `Restore keys to their state at a revision or time. Deleted keys are recreated, changed keys
are reverted, and keys created since then are deleted, unless you pass --keep-new.

The command prints a diff first. On a terminal it asks before it deletes keys, unless you pass
--yes. It writes in transactions of up to --max-txn-ops keys. A transaction fails if one of its keys
changed after the diff. To resume after a failure, restore the same revision again.

Keys are reattached to their leases. A key whose lease has expired or was revoked is skipped.

Kubernetes: stop kube-controller-manager first, unless you restore a single object. Each object is
written in its own transaction. See docs/undo.md for restoring a namespace.

--from reads the old keys from a bucket or a snapshot file, so compactions do not matter. The
target is then a point in that backup, by default its latest state. Only deleted keys are recreated,
unless you pass --overwrite or --delete-new. To restore a whole cluster, use detcdutl.

See also: find, history, blame.`

type restoreFlags struct {
	rangeFlags           request.RangeFlags
	match, toTime        string
	dryRun, keysOnly     bool
	keepNew, endedLeases bool
	force, yes           bool
	revision             int64
	maxTxnOps            int
	view                 viewFlags

	fromFlags
	toEntry              uint64
	overwrite, deleteNew bool
}

func (a *app) restoreCommand() *cobra.Command {
	var f restoreFlags
	c := &cobra.Command{
		Use:        "restore [options] (<key> [range_end] | --match=<pattern>) [--from=<backup>] [--to-revision=<revision> | --to-time=<time>]",
		Short:      "Undo changes: restore keys from an earlier revision, a time or a backup",
		Long:       restoreHelp,
		SuggestFor: []string{"undo", "undelete", "revert", "rollback"},
		RunE: func(cmd *cobra.Command, args []string) error {
			// An empty pattern, as from an unset shell variable, would match every key.
			if cmd.Flags().Changed("match") && f.match == "" {
				return badArgs("--match needs a pattern")
			}
			err := f.fromFlags.check(cmd)
			if err == nil && f.from != "" {
				err = f.checkBackupFlags(cmd.Flags().Changed)
			}
			if err != nil {
				return err
			}
			r, err := a.newRestorer(f, args)
			if err != nil {
				return err
			}
			return a.restore(cmd, r)
		},
	}
	fs := c.Flags()
	f.rangeFlags.Register(fs)
	f.view.register(fs)
	fs.StringVar(&f.match, "match", "",
		"restore only keys that match this `pattern`: a substring, or a whole key with * and ?")
	fs.Int64Var(&f.revision, "to-revision", 0, "target `revision`")
	fs.StringVar(&f.toTime, "to-time", "", "target `time`: "+parse.TimeForms)
	fs.BoolVar(&f.yes, "yes", false, "delete keys without asking for confirmation")
	fs.BoolVar(&f.dryRun, "dry-run", false, "only show what would change")
	fs.BoolVar(&f.keysOnly, "keys-only", false, "show keys without their values")
	fs.BoolVar(&f.keepNew, "keep-new", false, "keep keys that were created after the target")
	fs.BoolVar(&f.endedLeases, "ended-leases", false,
		"also restore deleted keys whose lease is gone, without a lease")
	fs.BoolVar(&f.force, "force", false, "skip the Kubernetes safety checks")
	fs.IntVar(&f.maxTxnOps, "max-txn-ops", 128,
		"maximum number of keys per transaction; must not exceed the server's --max-txn-ops")
	f.fromFlags.register(c, func(ofBucket, ofEither *pflag.FlagSet) {
		ofBucket.Uint64Var(&f.toEntry, "to-entry", 0, "target Raft `index`")
		ofEither.BoolVar(&f.overwrite, "overwrite", false, "also revert keys that differ from it")
		ofEither.BoolVar(&f.deleteNew, "delete-new", false, "also delete keys that it lacks")
	})
	return c
}

// restorer holds the state of one restore command.
type restorer struct {
	restoreFlags
	keys       keyScan
	pattern    inspect.Pattern // the zero value matches all keys
	targetTime time.Time       // from --to-time; zero with --to-revision
	backup     *backups.State  // nil without --from
	plan       show.RestorePlan
	// compared counts the keys that exist now or at the target; kept, the new ones that stay.
	compared, kept int
	// liveLeases caches isLeaseLive. listedLeases has all leases of the cluster, or is nil.
	liveLeases, listedLeases map[int64]bool
}

// newRestorer validates the arguments and flags.
func (a *app) newRestorer(f restoreFlags, args []string) (r *restorer, err error) {
	r = &restorer{restoreFlags: f, pattern: inspect.NewPattern(f.match, false)}
	r.keepNew = f.keepNew || f.from != "" && !f.deleteNew
	if f.match != "" && len(args) == 0 {
		if f.rangeFlags.FromKey {
			return nil, badArgs("--from-key needs a key")
		}
		// Read only the keys with the pattern's literal prefix.
		args = []string{f.match[:max(0, strings.IndexAny(f.match, "*?"))]}
		f.rangeFlags = request.RangeFlags{Prefix: true}
	}
	r.keys, err = newKeyScan(args, &f.rangeFlags)
	switch {
	case err != nil:
		return nil, err
	case f.maxTxnOps <= 0:
		return nil, badArgs("--max-txn-ops must be at least 1")
	case f.toTime != "" && f.revision != 0:
		return nil, badArgs("pass either --to-revision or --to-time")
	case f.toTime != "":
		r.targetTime, err = parseTargetTime(f.toTime, time.Now())
	case f.revision <= 0 && f.from == "":
		return nil, badArgs("--from, --to-revision or --to-time is required; `%s history` lists "+
			"the revisions", a.name)
	}
	return r, err
}

func (a *app) restore(cmd *cobra.Command, r *restorer) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	client, err := a.client()
	if err != nil {
		return err
	}
	defer client.Close()
	r.keys.client = client
	r.keys.timeout = a.global.commandTimeout
	if r.from != "" {
		err := a.loadBackup(r)
		if r.backup != nil {
			defer r.backup.Close()
		}
		if err != nil {
			return orFailure(err, exitError)
		}
	}
	kube, err := a.planRestore(r)
	if errors.Is(err, rpctypes.ErrCompacted) && r.backup != nil {
		err = errors.New("the cluster was compacted during the comparison: retry the command")
	} else if errors.Is(err, rpctypes.ErrCompacted) {
		err = r.tooOldError(fmt.Sprint("revision ", r.revision))
	}
	if err != nil {
		return orFailure(err, exitError)
	}
	if err := a.print(show.Restore(&r.plan, r.keysOnly, a.view(r.view))); err != nil {
		return err
	}
	if n := len(r.plan.Kept); n > 0 {
		fmt.Fprintf(a.stderr, "Kept %s that may be newer than the backup. --overwrite reverts "+
			"such keys.\n", english.Plural(n, "key", ""))
	}
	if len(r.plan.Changes) == 0 {
		if a.terminal && len(r.plan.Kept) == 0 {
			fmt.Fprintln(a.stderr, r.emptyPlanHint(a.name))
		}
		return nil
	}
	if err := a.guardKubernetes(kube, r); err != nil || r.dryRun {
		return orFailure(err, exitError)
	}
	if err := a.confirmDeletions(r); err != nil {
		return err
	}
	revision, skipped, err := a.applyPlan(r)
	if err != nil {
		return err
	}
	revertHint := fmt.Sprintf("To take it back, restore revision %d.", r.plan.Now)
	if a.terminal || r.backup != nil {
		revertHint = fmt.Sprintf("To revert, restore with %s.", r.revertFlags())
	}
	written := "all keys were written"
	if len(skipped) > 0 {
		for _, reason := range skipped {
			fmt.Fprintln(a.stderr, "Not restored:", reason)
		}
		written += fmt.Sprintf(" except %d that changed concurrently", len(skipped))
	}
	if err := kube.checkStillStopped(); err != nil {
		return fail(exitError, "%s, but %w. %s", written, err, revertHint)
	}
	if len(skipped) > 0 {
		return fail(exitError,
			"%s. Renewed Leases need no restore; for other keys, retry with --to-revision=%d. Then "+
				"start kube-controller-manager, if it is stopped. %s",
			written, r.revision, revertHint)
	}
	outcome := "Done"
	if kube.forced {
		outcome = "Written by force"
	}
	if a.printer.Simple() {
		err = a.printer.Printf("%s at revision %d. %s\n", outcome, revision, revertHint)
	}
	if kube.needsStop {
		fmt.Fprintln(a.stderr, "Now start kube-controller-manager. If it ran meanwhile, restart it.")
	}
	return err
}

// confirmDeletions prompts before keys are deleted, on a terminal only. A second restore would
// recreate them, but watchers have acted by then.
func (a *app) confirmDeletions(r *restorer) error {
	deleted := 0
	for _, c := range r.plan.Changes {
		if c.Then == nil {
			deleted++
		}
	}
	if deleted == 0 || r.yes || !isTerminal(a.stdin) || !isTerminal(a.stdout) {
		return nil
	}
	fmt.Fprintf(a.stdout, "This deletes %s that did not exist at revision %d. Continue? [y/N] ",
		english.Plural(deleted, "key", ""), r.revision)
	line, _ := readLine(a.stdin) // unreadable input means no
	switch strings.ToLower(strings.TrimSpace(line)) {
	case "y", "yes":
		return nil
	}
	if r.deleteNew {
		return fail(exitError, "canceled, nothing was changed; omit --delete-new to keep them")
	}
	return fail(exitError, "canceled, nothing was changed; --keep-new restores without deleting")
}

// revertFlags returns the target that undoes the restore.
func (r *restorer) revertFlags() string {
	if r.backup != nil {
		return fmt.Sprintf("--to-revision=%d and without --from", r.plan.Now)
	}
	return fmt.Sprint("--to-revision=", r.plan.Now)
}

// planRestore resolves the target revision, computes the changes, and runs the Kubernetes checks.
func (a *app) planRestore(r *restorer) (kube *kubeCheck, err error) {
	if !r.targetTime.IsZero() && r.backup == nil {
		progress := a.startProgress(func() string { return "reading the history" })
		r.revision, err = r.revisionAt(r.targetTime)
		progress.stop()
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(a.stderr, "For these keys, %s is revision %d.\n", formatTime(r.targetTime), r.revision)
	}
	progress := a.startProgress(func() string { return "comparing" })
	defer progress.stop()
	if err := r.compare(); err != nil {
		return nil, err
	}
	return r.checkKubernetes()
}

// applyPlan writes the changes, and returns the revision of the last. It skips Kubernetes keys that
// changed concurrently, and returns their errors: kubelets and API servers write constantly, so a
// retry would get no further.
func (a *app) applyPlan(r *restorer) (revision int64, skipped []error, err error) {
	done, total := 0, len(r.plan.Changes)
	progress := a.startProgress(func() string { return fmt.Sprintf("restoring %d keys", total) })
	defer progress.stop()
	inUse := map[string]bool{} // namespaces of the skipped keys
	for batch := range r.batches() {
		key := string(batch[0].Key())
		if deletesNamespace(batch[0], inUse) {
			skipped = append(skipped, fmt.Errorf("%w an object in %q during the restore", errConcurrentChange, key))
			continue
		}
		revision, err = r.applyBatch(batch)
		if errors.Is(err, errConcurrentChange) && isKubeChange(batch[0]) {
			skipped, inUse[path.Base(path.Dir(key))] = append(skipped, err), true
			continue
		}
		if err != nil {
			// Name the revision: --to-time=10m would mean a later time on a retry.
			return 0, nil, fail(exitError,
				"%w (%d of %d keys are done; resume with --to-revision=%d, or revert with %s)",
				err, done, total, r.revision, r.revertFlags())
		}
		done += len(batch)
	}
	return revision, skipped, nil
}

// compare fills the plan by merging the current keys with those at the target revision.
func (r *restorer) compare() error {
	latest, err := r.keys.countKeys()
	if err != nil {
		return err
	}
	r.plan.Header = latest.Header
	r.plan.Now = latest.Header.Revision
	r.plan.Revision = r.revision
	r.plan.FromBackup = r.backup != nil
	nextCurrent, stopCurrent := iter.Pull2(r.keys.keysAt(r.plan.Now))
	defer stopCurrent()
	nextOld, stopOld := iter.Pull2(r.oldKeys(r.keys, r.revision))
	defer stopOld()
	current, currentErr, _ := nextCurrent()
	old, oldErr, _ := nextOld()
	for current != nil || old != nil || currentErr != nil || oldErr != nil {
		if err := errors.Join(oldErr, currentErr); err != nil {
			return err
		}
		order := bytes.Compare(current.GetKey(), old.GetKey())
		change := show.Change{Now: current, Then: old}
		if old == nil || current != nil && order < 0 {
			change.Then = nil
		} else if current == nil || order > 0 {
			change.Now = nil
		}
		if change.Now != nil {
			current, currentErr, _ = nextCurrent()
		}
		if change.Then != nil {
			old, oldErr, _ = nextOld()
		}
		if err := r.planChange(change); err != nil {
			return err
		}
	}
	return nil
}

// planChange adds one key to the plan, unless it stays unchanged.
func (r *restorer) planChange(c show.Change) error {
	if !r.pattern.Fits(c.Key()) {
		return nil
	}
	r.compared++
	if c.Then == nil {
		if r.keepNew {
			r.kept++
		} else {
			r.plan.Changes = append(r.plan.Changes, c)
		}
		return nil
	}
	same := c.Now != nil && bytes.Equal(c.Now.Value, c.Then.Value)
	if same && c.Now.Lease == c.Then.Lease {
		return nil
	}
	if c.Now != nil && r.backup != nil && !r.overwrite {
		r.plan.Kept = append(r.plan.Kept, c.Now)
		return nil
	}
	live, err := r.isLeaseLive(c.Then.Lease)
	switch {
	case err != nil:
		return err
	case live, c.Now != nil && c.Now.Lease == c.Then.Lease:
		r.plan.Changes = append(r.plan.Changes, c)
	case c.Now == nil && r.endedLeases:
		c.Then.Lease = 0
		r.plan.Changes = append(r.plan.Changes, c)
	case !same:
		r.plan.LeaseEnded = append(r.plan.LeaseEnded, c.Then)
	}
	return nil
}

// batches yields the changes of each transaction. An oversized change gets its own. So does each
// Kubernetes key: Kubernetes assumes one event per revision, so a watch interrupted within a
// revision would resume after it and miss the rest.
func (r *restorer) batches() iter.Seq[[]show.Change] {
	return func(yield func([]show.Change) bool) {
		var others, objects []show.Change
		for _, c := range r.plan.Changes {
			if isKubeChange(c) {
				objects = append(objects, c)
			} else {
				others = append(others, c)
			}
		}
		size := func(c show.Change) int { return 3*len(c.Key()) + len(c.Then.GetValue()) }
		for batch := range txnBatches(others, r.maxTxnOps, size) {
			if !yield(batch) {
				return
			}
		}
		slices.SortStableFunc(objects, compareOwnersFirst)
		slices.Chunk(objects, 1)(yield)
	}
}

// errConcurrentChange begins the error for a key that changed after planning.
var errConcurrentChange = errors.New("another client changed")

// applyBatch writes changes in one transaction, unless a key changed after planning. It returns the
// new revision.
func (r *restorer) applyBatch(changes []show.Change) (revision int64, err error) {
	var compares []clientv3.Cmp
	var writes, reads []clientv3.Op
	for _, c := range changes {
		key := string(c.Key())
		// The revision is 0 if the key does not exist.
		compares = append(compares, clientv3.Compare(clientv3.ModRevision(key), "=", c.Now.GetModRevision()))
		reads = append(reads, clientv3.OpGet(key, clientv3.WithKeysOnly()))
		if c.Then == nil {
			writes = append(writes, clientv3.OpDelete(key))
		} else {
			writes = append(writes, clientv3.OpPut(key, string(c.Then.Value), clientv3.WithLease(clientv3.LeaseID(c.Then.Lease))))
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.keys.timeout)
	defer cancel()
	response, err := r.keys.client.Txn(ctx).If(compares...).Then(writes...).Else(reads...).Commit()
	if err != nil {
		return 0, err
	}
	if response.Succeeded {
		return response.Header.Revision, nil
	}
	for i, c := range changes {
		var current *mvccpb.KeyValue
		if found := response.Responses[i].GetResponseRange().GetKvs(); len(found) > 0 {
			current = found[0]
		}
		if current.GetModRevision() != c.Now.GetModRevision() {
			return 0, fmt.Errorf("%w %q during the restore", errConcurrentChange, c.Key())
		}
	}
	return 0, fmt.Errorf("%w a key during the restore", errConcurrentChange)
}
