package offline

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// Replayed is the result of verifying a backup series.
type Replayed struct {
	// Hashes counts the replayed state hashes that matched the leader's.
	Hashes int
	// Bad are the objects that are damaged or missing, or yield the wrong state.
	Bad []*ObjectError
	// Intervals are the intervals that can be restored without them.
	Intervals []archive.RestorableInterval
	// Catalog has the objects of the selected branch. It is nil if none could be selected.
	Catalog *archive.Catalog
}

// Verify reads every object. It replays the log from each full backup to the next, and compares
// state hashes after each segment and at that backup. An error means that the verification is
// incomplete. It skips full backups that are not on the trunk, or on the selected Branch.
func (s *BucketReader) Verify(means Resources) (Replayed, error) {
	selected, err := s.selectBranch(RecoveryTarget{})
	if err != nil {
		return Replayed{Intervals: s.Catalog.Intervals()}, err
	}
	s = s.with(selected.Trunk())
	v := verifier{BucketReader: s, valid: s.Catalog, visited: map[archive.Object]bool{},
		matched: map[archive.Object]bool{}}
	for i := 0; err == nil && i < len(s.Catalog.FullBackups); i++ {
		err = v.replayFrom(means, s.Catalog.FullBackups[i:])
	}
	// The log after a bad full backup is replayed from the previous one, as a restore would.
	for good := v.valid.FullBackups; err == nil && len(good) > 0; good = good[1:] {
		later := s.Catalog.FullBackups[slices.Index(s.Catalog.FullBackups, good[0])+1:]
		if len(later) > 0 && !slices.Contains(good, later[0]) {
			v.reached = core.IndexedHash{}
			err = v.replayFrom(means, good)
		}
	}
	for _, o := range slices.Concat(selected.Logs, selected.EtcdSnapshots) {
		if err == nil && !v.visited[o] {
			err = v.recordIfBad(s.read(o, func(in io.Reader) error { return verifyChecksums(in, o) }))
		}
	}
	if err == nil && len(v.Bad) > 0 {
		err = v.ignorePruned()
	}
	v.Intervals = v.valid.Intervals()
	v.Replayed.Catalog = selected
	return v.Replayed, err
}

// ignorePruned forgets the objects that a leader pruned during the verification: missing ones that
// precede the bucket's oldest remaining backup.
func (v *verifier) ignorePruned() error {
	current, err := archive.ListFrom(v.Bucket, v.valid.History, 1)
	if err != nil || len(current.FullBackups) == 0 {
		return err
	}
	pruned := func(o archive.Object) bool {
		switch o.Kind {
		case archive.FullBackup:
			return o.Index < current.FullBackups[0].Index
		case archive.Log:
			return o.Index <= current.FullBackups[0].Index
		}
		return len(current.EtcdSnapshots) > 0 && o.Index < current.EtcdSnapshots[0].Index
	}
	v.Bad = slices.DeleteFunc(v.Bad, func(bad *ObjectError) bool {
		return errors.Is(bad, port.ErrNotExist) && pruned(bad.Object)
	})
	for _, base := range v.valid.FullBackups {
		if pruned(base) {
			v.valid = v.valid.Without(base)
		}
	}
	return nil
}

// verifier is the state of one Verify call.
type verifier struct {
	*BucketReader
	Replayed
	valid   *archive.Catalog        // the catalog without bad objects
	visited map[archive.Object]bool // never iterated
	// matched are the objects whose hash matched a replay. Some segments are replayed twice.
	matched map[archive.Object]bool
	// reached is where the last replay ended.
	reached core.IndexedHash
}

// recordIfBad records a damaged or missing object, and returns any other error. If one object is
// unreadable then usually all are, and each may cost minutes of retries.
func (v *verifier) recordIfBad(err error) error {
	var bad *ObjectError
	if !errors.As(err, &bad) || bad.Unreadable() {
		return err
	}
	v.Bad, v.valid, v.visited[bad.Object] = append(v.Bad, bad), v.valid.Without(bad.Object), true
	return nil
}

// minVotersToOutvote is the smallest cluster in which the hash check can stop a corrupt leader.
const minVotersToOutvote = 3

// replayFrom replays from bases[0] to bases[1]. Only one state is in memory at a time.
func (v *verifier) replayFrom(means Resources, bases []archive.Object) error {
	outside, free, err := means.ScratchValues()
	if err != nil {
		return err
	}
	defer free()
	base := bases[0]
	r, err := v.load(base, outside)
	if err != nil {
		return v.recordIfBad(err)
	}
	if v.reached.Index == base.Index {
		if hash := r.machine.StateHash(); hash != v.reached.Hash {
			return v.recordIfBad(&ObjectError{base, fmt.Errorf("%w: its state hash is %016x, but the "+
				"preceding log yields %016x", port.ErrObjectCorrupt, hash, v.reached.Hash)})
		}
		v.matched[base] = true
		v.Hashes++
	}
	baseTerm := r.matchTerm
	err = v.replayTo(r, bases[1:], false)
	reached := core.IndexedHash{Index: r.point().Index, Hash: r.machine.StateHash()}
	if err == nil && r.mismatch != nil && len(bases) > 1 {
		// The next full backup may come from the same faulty leader. Objects that fail here are
		// read again after it.
		_ = v.replayTo(r, bases[2:], true)
	}
	switch {
	case r.mismatch != nil && !v.matched[base] && r.matchTerm == baseTerm &&
		r.mismatchTerm > baseTerm && r.mismatchVoters >= minVotersToOutvote:
		// Only the leader that uploaded this state agrees with it. Had the later leader been
		// corrupt instead, it would have been replaced, and the hashes would match again.
		_ = v.recordIfBad(&ObjectError{base, fmt.Errorf("%w: no later leader's state hash "+
			"confirms it, from %s on", port.ErrObjectCorrupt, r.mismatch.Object.Name())})
	case r.mismatch != nil:
		_ = v.recordIfBad(r.mismatch) // always an ObjectError
	case err == nil:
		v.reached = reached
	}
	return v.recordIfBad(err)
}

// replayTo replays up to bases[0], or to the end if bases is empty. With untilMatch, it stops once
// the hashes match.
func (v *verifier) replayTo(r *backupReplay, bases []archive.Object, untilMatch bool) error {
	until := RecoveryTarget{Index: math.MaxUint64}
	if len(bases) > 0 {
		until.Index = bases[0].Index
	}
	for _, o := range v.valid.Chain(r.point().Index) {
		prevMismatch := r.mismatch
		if r.point().Index == until.Index || untilMatch && prevMismatch == nil {
			break
		}
		err := v.BucketReader.read(o, func(in io.Reader) error { return r.replayObject(in, o, until) })
		if errors.Is(err, errTargetReached) {
			break
		} else if err != nil {
			return err
		}
		v.visited[o] = true
		if v.matched[o] || r.mismatch != nil {
			continue
		}
		v.matched[o] = true
		v.Hashes++
		if prevMismatch != nil { // a restore can replay past that segment, so it stays in Intervals
			v.Bad = append(v.Bad, &ObjectError{prevMismatch.Object, fmt.Errorf("%w. That leader was "+
				"wrong: restore points from %v on are usable", prevMismatch.Err, o.Point)})
		}
	}
	return nil
}

// verifyChecksums checks an object that no replay has read.
func verifyChecksums(in io.Reader, o archive.Object) error {
	if o.Kind == archive.Log {
		_, err := archive.ReadLog(in, o, func(*raftpb.Entry) error { return nil })
		return err
	}
	// An etcd snapshot file ends with the hash of its content.
	sum, buffered := sha256.New(), bufio.NewReader(in)
	for {
		b, err := buffered.Peek(buffered.Size())
		n := max(0, len(b)-sha256.Size)
		sum.Write(b[:n])
		if err == io.EOF && !bytes.Equal(b[n:], sum.Sum(nil)) {
			return fmt.Errorf("%w: trailing hash mismatch", port.ErrObjectCorrupt)
		} else if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		_, _ = buffered.Discard(n) // already buffered
	}
}
