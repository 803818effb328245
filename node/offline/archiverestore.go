package offline

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// BucketReader reads one backup series in a bucket. Members may continue to upload meanwhile.
type BucketReader struct {
	Bucket  port.Bucket
	Catalog *archive.Catalog
	// Direct, unless nil, is Bucket without retries. It shows whether the bucket is up right now.
	Direct port.Bucket
	// Progress, unless nil, is called before each object is read.
	Progress func(archive.Object)
	// OnSkip, unless nil, is called for each bad object that is skipped in favor of others.
	OnSkip func(*ObjectError)
	// Branch selects a branch of a series that has forked: see ForkError.
	Branch string
}

// ObjectError reports an object that is damaged, was deleted after it was listed, or is Unreadable.
type ObjectError struct {
	Object archive.Object
	Err    error
}

func (e *ObjectError) Error() string { return e.Object.Name() + ": " + e.Err.Error() }

// Unwrap returns the underlying error.
func (e *ObjectError) Unwrap() error { return e.Err }

// Unreadable reports that the bucket lists the object, but fails to deliver it. It may be intact.
func (e *ObjectError) Unreadable() bool { return errors.As(e.Err, new(*fetchError)) }

// UnreachableError reports a recovery target that the backups do not cover.
type UnreachableError struct {
	Wanted RecoveryTarget
	// Bad are the unusable objects that would have covered it.
	Bad []*ObjectError
	// Before and After are the closest restore points on either side, or have Index 0. Missing is
	// the last entry of the gap after Before, if there are later objects.
	Before, After archive.Point
	Missing       uint64
}

func (e *UnreachableError) Error() string {
	text := fmt.Sprintf("the backups do not cover %v", e.Wanted)
	unreadable := 0
	for _, bad := range e.Bad {
		if bad.Unreadable() {
			unreadable++
		}
		if !bad.Unreadable() || unreadable == 1 { // the others usually have the same cause
			text += ": " + bad.Error()
		}
	}
	if unreadable > 0 {
		text = "the readable" + strings.TrimPrefix(text, "the") + fmt.Sprintf(". Unreadable "+
			"objects (%d) may be intact: keep them, and retry once they can be read", unreadable)
	}
	if e.Missing > 0 && len(e.Bad) == 0 {
		text += fmt.Sprintf(": no object has entries %d to %d", e.Before.Index+1, e.Missing)
	}
	if e.Before.Index > 0 {
		text += fmt.Sprintf(". The closest earlier restore point is %v: use --to-entry %d",
			e.Before, e.Before.Index)
	}
	if e.After.Index > 0 {
		text += fmt.Sprintf(". The closest later restore point is %v: use --to-entry %d", e.After, e.After.Index)
	}
	if !e.Wanted.Time.IsZero() && e.Before.Index > 0 && e.After.Index+e.Missing == 0 &&
		len(e.Bad) == 0 {
		text += ". That is the last upload: if the cluster was idle afterwards, no write is missing"
	}
	if e.Before.Index == 0 && e.After.Index == 0 && unreadable == 0 {
		text += ". There is no full backup to start from"
	}
	return text
}

// compareToTarget returns -1, 0 or 1 if p is before, at or after target.
func compareToTarget(target RecoveryTarget, p archive.Point) int {
	switch {
	case target.Revision != 0:
		return cmp.Compare(p.Revision, target.Revision)
	case !target.Time.IsZero():
		return cmp.Compare(p.UnixMs, target.Time.UnixMilli())
	}
	return cmp.Compare(p.Index, target.Index)
}

// StateAt rebuilds the state at a recovery target, with large values in outside, and returns the
// point reached. The zero Moment means the last uploaded entry. A time selects all entries before
// the first one proposed at or after that time.
//
// It starts from the last full backup before the target. If an object is bad or unreadable, it
// tries others with the same entries. It never falls back to an earlier target, but returns an
// UnreachableError. For a target after a fork it needs Branch, or returns a ForkError.
func (s *BucketReader) StateAt(target RecoveryTarget, outside store.External) (*statemachine.Machine,
	archive.Point, error) {
	selected, err := s.selectBranch(target)
	if err != nil {
		return nil, archive.Point{}, err
	}
	return s.with(selected).restore(target, outside)
}

// with returns a copy of s that uses only some of the objects.
func (s *BucketReader) with(c *archive.Catalog) *BucketReader {
	narrowed := *s
	narrowed.Catalog = c
	return &narrowed
}

// restore is StateAt for a catalog without a known fork.
func (s *BucketReader) restore(target RecoveryTarget, outside store.External) (*statemachine.Machine,
	archive.Point, error) {
	if target == (RecoveryTarget{}) {
		target.Index = s.Catalog.End().Index
	}
	if after, regressed := s.crossings(target); regressed {
		return nil, archive.Point{}, ambiguousTargetError(target, after)
	}
	var bad []*ObjectError
	for catalog := s.Catalog; ; catalog = catalog.Without(bad[len(bad)-1].Object) {
		base, unreachable := findFullBackup(catalog, target)
		if unreachable != nil {
			unreachable.Bad = bad
			return nil, archive.Point{}, unreachable
		}
		if len(bad) > 0 && s.OnSkip != nil {
			s.OnSkip(bad[len(bad)-1])
		}
		r, err := s.load(base, outside)
		if err == nil {
			err = r.replay(catalog.Trunk().Chain(base.Index), target)
		}
		if err == nil && r.mismatch != nil {
			err = r.mismatch
			// The full backup may be wrong. Try only one other, as each costs a whole replay.
			if _, unreachable := findFullBackup(catalog.Without(base), target); unreachable == nil && len(bad) == 0 {
				err = &ObjectError{base, errors.New("this object, or the log after it, yields a " +
					"state that differs from the leader's")}
			}
		}
		var objectErr *ObjectError
		if err == nil {
			return r.machine, r.point(), r.checkServed(target)
		} else if !errors.As(err, &objectErr) {
			return nil, archive.Point{}, err
		}
		if err := r.reclaimer.discard(); err != nil {
			return nil, archive.Point{}, err
		}
		bad = append(bad, objectErr)
	}
}

// crossings calls Catalog.Crossings for a target. An entry index is never ambiguous.
func (s *BucketReader) crossings(target RecoveryTarget) (after []archive.Point, regressed bool) {
	switch {
	case target.Revision != 0:
		revision := func(p archive.Point) int64 { return p.Revision }
		return s.Catalog.Crossings(revision, target.Revision, 0)
	case !target.Time.IsZero():
		unixMs := func(p archive.Point) int64 { return p.UnixMs }
		return s.Catalog.Crossings(unixMs, target.Time.UnixMilli(), archive.MaxClockSkewMs)
	}
	return nil, false
}

// ambiguousTargetError reports a target on which members disagree, and lists the candidate points.
func ambiguousTargetError(target RecoveryTarget, after []archive.Point) error {
	cause := "clock"
	if target.Revision != 0 {
		cause = "state"
	}
	text := fmt.Sprintf("a member's %s was wrong, so %v cannot be located in the backups: use "+
		"--to-entry", cause, target)
	for _, p := range after {
		text += fmt.Sprintf(". One member reached it after %v", p)
	}
	return errors.New(text)
}

// findFullBackup returns the last full backup from which the target can be reached.
func findFullBackup(c *archive.Catalog, target RecoveryTarget) (base archive.Object, unreachable *UnreachableError) {
	unreachable = &UnreachableError{Wanted: target}
	for _, span := range slices.Backward(c.Intervals()) {
		switch {
		case compareToTarget(target, span.From) > 0:
			unreachable.After = span.From
		case compareToTarget(target, span.To) >= 0:
			base = span.FullBackups[0]
			for _, b := range span.FullBackups[1:] {
				if compareToTarget(target, b.Point) > 0 {
					break
				}
				base = b
			}
			return base, nil
		default:
			unreachable.Before, unreachable.Missing = span.To, c.MissingAfter(span.To.Index)
			return base, unreachable
		}
	}
	return base, unreachable
}

// backupReplay is a state rebuilt from a full backup and the log segments after it.
type backupReplay struct {
	*BucketReader
	machine *statemachine.Machine
	unixMs  int64 // of the full backup, or the last entry with a timestamp
	// mismatch is the first of the latest consecutive segments whose state hash differs from the
	// replay's. A later matching hash shows that the leader was wrong, and clears it.
	mismatch *ObjectError
	// matchTerm is the term of the last segment whose hash matched, or else of the full backup.
	// mismatchTerm is that of mismatch. A term identifies the leader that uploaded an object.
	matchTerm, mismatchTerm uint64
	// mismatchVoters is the size of the cluster at mismatch.
	mismatchVoters int
	reclaimer      *reclaimer
}

func (s *BucketReader) load(base archive.Object, outside store.External) (*backupReplay, error) {
	r := &backupReplay{BucketReader: s, unixMs: base.UnixMs, reclaimer: newReclaimer(outside)}
	return r, s.read(base, func(in io.Reader) (err error) {
		r.machine, err = r.reclaimer.load(in, outside)
		if err != nil {
			return err
		}
		if history := r.machine.BackupProgress().History; r.point() != base.Point || history != base.History {
			return fmt.Errorf("%w: it holds %v of series %q", port.ErrObjectCorrupt, r.point(), history)
		}
		_, r.matchTerm = r.machine.Applied()
		return nil
	})
}

func (r *backupReplay) point() archive.Point {
	index, _ := r.machine.Applied()
	return archive.Point{Index: index, Revision: r.machine.Revision(), UnixMs: r.unixMs}
}

// checkServed rejects a target at which a shadow had no client-visible state.
func (r *backupReplay) checkServed(target RecoveryTarget) error {
	if err := checkNotSkipped(r.machine, target); err != nil {
		return err
	}
	switch f := r.machine.Following(); {
	case f.Phase == logentry.Copying:
		return fmt.Errorf("at %v the cluster was a shadow that had not finished copying its "+
			"source: choose a later restore point", target)
	case target.Revision != 0 && r.machine.Revision() != target.Revision:
		return fmt.Errorf("a forced promotion skipped %v: use --to-revision %d or %d", target,
			f.Final, r.machine.Revision())
	}
	return nil
}

// replay applies the chain's entries up to the target, which the chain must cover.
func (r *backupReplay) replay(chain []archive.Object, target RecoveryTarget) error {
	if compareToTarget(target, r.point()) == 0 {
		return nil
	}
	for _, o := range chain {
		err := r.read(o, func(in io.Reader) error { return r.replayObject(in, o, target) })
		if errors.Is(err, errTargetReached) {
			return nil
		}
		if err != nil || compareToTarget(target, o.Point) >= 0 {
			return err
		}
	}
	return nil
}

// replayObject applies the new entries of one segment. It returns errTargetReached if the target is
// within it.
func (r *backupReplay) replayObject(in io.Reader, o archive.Object, target RecoveryTarget) error {
	hash, err := archive.ReadLog(in, o, func(e *raftpb.Entry) error {
		index, term := r.machine.Applied()
		switch {
		case e.GetIndex() <= index:
			return nil
		case e.GetTerm() < term:
			return fmt.Errorf("%w: entry %d belongs to a different Raft log",
				port.ErrObjectCorrupt, e.GetIndex())
		case target.Time.IsZero() && compareToTarget(target, r.point()) >= 0:
			return errTargetReached
		}
		return r.apply(e, o, target)
	})
	if err != nil {
		return err
	}
	// A target revision may exclude some requests of the last entry.
	partial := target.Revision != 0 && r.machine.Revision() >= target.Revision
	if replayed := r.machine.StateHash(); hash == replayed {
		r.mismatch = nil
		_, r.matchTerm = r.machine.Applied()
	} else if !partial && r.mismatch == nil {
		_, r.mismatchTerm = r.machine.Applied()
		r.mismatchVoters = r.machine.Voters()
		r.mismatch = &ObjectError{o, fmt.Errorf("%w: the leader's state hash after it was %016x, "+
			"but replay yields %016x", port.ErrObjectCorrupt, hash, replayed)}
	}
	return nil
}

func (r *backupReplay) apply(e *raftpb.Entry, object archive.Object, target RecoveryTarget) error {
	proposal, err := decodeEntry(e, format.Newest)
	if err != nil {
		return fmt.Errorf("entry %d: %w", e.GetIndex(), err)
	}
	if proposal != nil && len(proposal.Requests) > 0 && proposal.UnixMs > 0 {
		if !target.Time.IsZero() && !time.UnixMilli(proposal.UnixMs).Before(target.Time) {
			// The entry is dated after its upload, and either clock may be wrong.
			if proposal.UnixMs-object.UnixMs > archive.MaxClockSkewMs {
				after, _ := r.crossings(target)
				return ambiguousTargetError(target, append([]archive.Point{r.point()}, after...))
			}
			return errTargetReached
		}
		r.unixMs = proposal.UnixMs
	}
	if err := applyDecoded(r.machine, e, proposal, cmp.Or(target.Revision, math.MaxInt64)); err != nil {
		return fmt.Errorf("entry %d: %w", e.GetIndex(), err)
	}
	return r.reclaimer.shrink(r.machine)
}

// Begin restores the state at a target as a new cluster's initial state. It also returns the point
// reached in the old cluster.
func (s *BucketReader) Begin(
	target RecoveryTarget, b RestoreHooks,
) (*statemachine.Machine, archive.Point, error) {
	machine, point, err := s.StateAt(target, b.External)
	if err == nil && b.check != nil {
		err = b.check(machine)
	}
	if err == nil {
		b.RecoverAsNew(machine)
	}
	return machine, point, err
}
