package main

import (
	"fmt"
	"iter"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/node/offline"
)

// A backup is only another source of the old keys. It may come from another cluster history, so no
// revision of it is ever compared with the cluster's: every key that exists now counts as newer.

// checkBackupFlags validates the flags that have another meaning with --from.
func (f *restoreFlags) checkBackupFlags(changed func(flag string) bool) error {
	switch {
	case f.keepNew && f.deleteNew:
		return badArgs("pass either --keep-new or --delete-new")
	case changed("to-entry") && (f.toTime != "" || f.revision != 0):
		return badArgs("pass only one of --to-revision, --to-time and --to-entry")
	case changed("to-entry") && f.toEntry == 0, changed("to-revision") && f.revision <= 0,
		changed("to-time") && f.toTime == "":
		return badArgs("that is not a valid target: omit it to restore the backup's latest state")
	case f.toTime != "" && f.bucket == "":
		return badArgs("a snapshot file has no times: omit --to-time, or pass --to-revision")
	}
	return nil
}

// loadBackup sets r.backup and the target revision. The caller closes the backup.
func (a *app) loadBackup(r *restorer) (err error) {
	// A download may be long, so a wrong endpoint or a missing permission fails first.
	if _, err := r.keys.countKeys(); err != nil {
		return err
	}
	if r.bucket != "" {
		target := offline.RecoveryTarget{Revision: r.revision, Time: r.targetTime, Index: r.toEntry}
		state, reached, err := r.source.Load(r.bucket, target, a.stderr)
		if err != nil {
			return err
		}
		fmt.Fprintf(a.stderr, "The backup was read up to %v.\n", reached)
		r.backup = state
		r.revision = reached.Revision
		return nil
	}
	r.backup, err = a.loadFile(&r.fromFlags)
	if err != nil {
		return err
	}
	oldest, newest := r.backup.Revisions()
	if r.revision == 0 {
		r.revision = newest
	}
	if _, err := r.oldKey(r.keys.key, r.revision); err != nil {
		return fmt.Errorf("%s has the revisions %d to %d, but revision %d cannot be read: %v",
			r.from, oldest, newest, r.revision, err)
	}
	return nil
}

// oldKeys yields a range at a revision of the backup, or else of the cluster.
func (r *restorer) oldKeys(keys keyScan, revision int64) iter.Seq2[*mvccpb.KeyValue, error] {
	if r.backup != nil {
		return r.backup.KeysAt(keys.key, keys.end, revision)
	}
	return keys.keysAt(revision)
}

// oldKey is oldKeys for one key. It returns nil if the key is absent.
func (r *restorer) oldKey(key string, revision int64) (*mvccpb.KeyValue, error) {
	single := r.keys
	single.key = key
	single.end = ""
	for kv, err := range r.oldKeys(single, revision) {
		return kv, err
	}
	return nil, nil
}
