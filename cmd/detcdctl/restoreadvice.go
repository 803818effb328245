package main

import (
	"errors"
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/cmd/detcdctl/request"
)

// emptyPlanHint returns the likely reason for a plan without changes.
func (r *restorer) emptyPlanHint(program string) string {
	const nothing = "Nothing to restore. "
	switch {
	case len(r.plan.LeaseEnded) > 0 && !r.endedLeases:
		return nothing + "--ended-leases restores deleted keys whose lease is gone."
	case len(r.plan.LeaseEnded) > 0:
		return nothing +
			"The keys marked with ! were rewritten after their lease expired or was revoked."
	case r.kept > 0 && r.backup == nil:
		return nothing + "Keys were created after the target, but --keep-new keeps them."
	case r.keys.end == "" && r.hadKeysWithPrefix():
		return nothing + "Other keys had this prefix: add --prefix to restore them."
	case r.backup != nil && (r.compared > 0 || !strings.ContainsAny(r.keys.key+r.match, "*?")):
		return fmt.Sprintf("%sAt revision %d the backup has no such key that the cluster lacks. "+
			"Choose a point before the deletion: `%s history --from` lists the revisions.",
			nothing, r.revision, program)
	case r.compared > 0:
		return fmt.Sprintf("%sThe keys are the same as at revision %d. To undo a write, restore a "+
			"revision before it: `%s history` lists them.", nothing, r.revision, program)
	case r.match == "" && strings.ContainsAny(r.keys.key, "*?"):
		return nothing + "Keys are matched literally: pass a pattern with --match."
	case strings.ContainsAny(r.match, "*?"):
		return fmt.Sprintf("%sNo key matches, now or at revision %d. A pattern with * or ? must "+
			"match the whole key. Test it with `%s find --deleted`.", nothing, r.revision, program)
	}
	return fmt.Sprintf("%sThere is no such key, now or at revision %d. To undo a deletion, restore "+
		"a revision before it: `%s history` lists them.", nothing, r.revision, program)
}

// hadKeysWithPrefix reports whether the single key was a prefix of other keys at the target
// revision. It only serves a hint, so errors count as false.
func (r *restorer) hadKeysWithPrefix() bool {
	prefixed := r.keys
	prefixed.key, prefixed.end = r.keys.key+"\x00", request.PrefixEnd(r.keys.key)
	for _, err := range r.oldKeys(prefixed, r.revision) {
		return err == nil
	}
	return false
}

// tooOldError returns the error for a compacted revision or time. It does not wrap ErrCompacted,
// whose hint is about reads.
func (r *restorer) tooOldError(target string) error {
	oldest := ""
	var compacted compactedError
	if errors.As(r.keys.watchEvents(1, 1, func(*mvccpb.Event) {}), &compacted) {
		oldest = fmt.Sprintf(" The oldest available revision is %d.", compacted.revision)
	}
	return fmt.Errorf("%v: %s is too old.%s For earlier data, run `detcdctl restore --from "+
		"BUCKET|FILE` on a backup, or `detcdutl restore --from DIR` on a member's data directory: "+
		"see docs/undo.md", rpctypes.ErrCompacted, target, oldest)
}
