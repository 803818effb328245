package offline

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/port"
)

// ForkError reports that several clusters have written different entries to one backup series.
type ForkError struct {
	Series string
	// Uncompared, unless nil, is why two overlapping segments could not be compared. They may
	// agree.
	Uncompared error
	// After is the last point that all branches share, or zero if it was not listed.
	After    archive.Point
	Branches []ForkBranch
}

// ForkBranch describes the objects of one cluster after a fork.
type ForkBranch struct {
	// Name is the value of BucketReader.Branch that selects it.
	Name string
	// From and To are the ends of its first and last upload.
	From, To archive.Point
	// Writers are the hosts that uploaded it. Bucket format 1 does not record them.
	Writers []string
}

func (e *ForkError) Error() string {
	text := "the backup series has forked"
	cause := "a cluster that was started from copied disks has also written to it"
	if e.Uncompared != nil {
		text = "the backup series may have forked"
		cause = fmt.Sprintf("two uploads overlap, and cannot be compared: %v. If no cluster was "+
			"started from copied disks, all branches are this cluster's, and a damaged object "+
			"can be moved out of the bucket", e.Uncompared)
	}
	if e.After.Index > 0 {
		text += fmt.Sprintf(" after %v", e.After)
	}
	text += ": " + cause + ". Choose a branch:"
	for _, b := range e.Branches {
		text += fmt.Sprintf("\n  --series %s --branch %s  uploaded by %s, from %v to %v", e.Series,
			b.Name, cmp.Or(strings.Join(b.Writers, ", "), "an unrecorded host"), b.From, b.To)
	}
	return text
}

// branchName names a branch by one of its objects, so that the name outlasts later uploads.
func branchName(o archive.Object) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(o.Name())))
}

func newForkError(branches []*archive.Catalog) *ForkError {
	uses := map[archive.Object]int{} // never iterated
	for _, c := range branches {
		for _, o := range slices.Concat(c.FullBackups, c.Logs) {
			uses[o]++
		}
	}
	e := &ForkError{Series: branches[0].History}
	firstDiffering := uint64(math.MaxUint64)
	for _, c := range branches {
		b := ForkBranch{Name: branchName(c.Logs[len(c.Logs)-1]), To: c.End()}
		for _, o := range c.Logs {
			if uses[o] == len(branches) {
				continue
			}
			firstDiffering = min(firstDiffering, o.First)
			b.From = cmp.Or(b.From, o.Point)
			if o.Writer != "" && !slices.Contains(b.Writers, o.Writer) {
				b.Writers = append(b.Writers, o.Writer)
			}
		}
		e.Branches = append(e.Branches, b)
	}
	for _, o := range slices.Concat(branches[0].FullBackups, branches[0].Logs) {
		if uses[o] == len(branches) && e.After.Index < o.Index && o.Index < firstDiffering {
			e.After = o.Point
		}
	}
	return e
}

// selectBranch returns the objects from which to restore a target, or a ForkError. The zero target
// is the latest state.
func (s *BucketReader) selectBranch(target RecoveryTarget) (*archive.Catalog, error) {
	finder := forkFinder{BucketReader: s}
	branches, err := finder.branches()
	if err != nil || len(branches) == 1 && s.Branch == "" {
		return s.Catalog, err
	}
	chosen := slices.IndexFunc(branches, func(c *archive.Catalog) bool {
		return slices.ContainsFunc(c.Logs, func(o archive.Object) bool {
			return branchName(o) == s.Branch
		})
	})
	switch {
	case chosen >= 0:
		return branches[chosen], checkConfirmable(branches[chosen], target)
	case s.Branch != "":
		return nil, fmt.Errorf("the backup series has no branch %q: omit --branch, which lists the "+
			"branches if there are any", s.Branch)
	}
	fork := newForkError(branches)
	fork.Uncompared = finder.uncompared
	if target == (RecoveryTarget{}) || compareToTarget(target, fork.After) < 0 {
		return nil, fork
	}
	return branches[0], nil
}

// checkConfirmable rejects a target within a segment of a forked series of bucket format 1. Without
// links, only the state hash at the segment's end shows that the replay has followed one cluster.
func checkConfirmable(branch *archive.Catalog, target RecoveryTarget) error {
	i := slices.IndexFunc(branch.Logs, func(o archive.Object) bool {
		return compareToTarget(target, o.Point) >= 0
	})
	if target == (RecoveryTarget{}) || i < 0 || branch.Logs[i].ID != 0 ||
		branch.Logs[i].Index == target.Index || branch.Logs[i].First-1 == target.Index {
		return nil
	}
	return fmt.Errorf("a branch in bucket format 1 restores only to the end of an object: use "+
		"--to-entry %d or %d", branch.Logs[i].First-1, branch.Logs[i].Index)
}

// forkFinder compares the overlapping segments of a series.
type forkFinder struct {
	*BucketReader
	uncompared error // see ForkError
}

// branches returns a catalog for each Raft log in the series, longest first. It reads only segments
// that overlap.
func (s *forkFinder) branches() ([]*archive.Catalog, error) {
	branches := []*archive.Catalog{s.Catalog.Branch(s.Catalog.Head())}
	seen := map[archive.Object]bool{} // never iterated
	for _, o := range branches[0].Logs {
		seen[o] = true
	}
	for _, head := range slices.Backward(s.Catalog.Logs) {
		var side []archive.Object
		for o := range s.Catalog.Ancestors(head) {
			if seen[o] {
				break
			}
			if o.Kind == archive.Log {
				seen[o] = true
				side = append(side, o)
			}
		}
		isNew := len(side) > 0
		for i := 0; isNew && i < len(branches); i++ {
			var err error
			isNew, err = s.contradict(side, branches[i].Logs)
			if err != nil {
				return nil, err
			}
		}
		if isNew {
			branches = append(branches, s.Catalog.Branch(head))
		}
	}
	return branches, nil
}

// contradict reports whether some segments and a branch may have different entries at one index.
func (s *forkFinder) contradict(segments, branch []archive.Object) (bool, error) {
	for _, a := range segments {
		i := sort.Search(len(branch), func(i int) bool { return branch[i].Index >= a.First })
		for ; i < len(branch) && branch[i].First <= a.Index; i++ {
			if differ, err := s.differ(a, branch[i]); differ || err != nil {
				return true, err
			}
		}
	}
	return false, nil
}

// differ compares a segment of a side branch with one of a longer branch. If the first is damaged,
// or is the earlier upload and for another key, it counts as lost. Otherwise a restore would follow
// whichever it can read, so they count as different unless both can be read.
func (s *forkFinder) differ(a, b archive.Object) (bool, error) {
	from, to := max(a.First, b.First), min(a.Index, b.Index)
	digestA, errA := s.digest(a, from, to)
	if !isAboutObject(errA) {
		return false, errA
	}
	if errors.Is(errA, port.ErrObjectCorrupt) ||
		errors.Is(errA, port.ErrNoKey) && a.UnixMs <= b.UnixMs {
		return false, nil
	}
	digestB, errB := s.digest(b, from, to)
	if !isAboutObject(errB) {
		return false, errB
	}
	retried := a.First == b.First && a.Index == b.Index && a.Revision == b.Revision && a.ID == b.ID
	err := cmp.Or(errA, errB)
	switch {
	case err == nil:
		return digestA != digestB, nil
	case retried, errA != nil && errB != nil, errors.Is(err, port.ErrNotExist): // or just pruned
		return false, nil
	}
	s.uncompared = err
	return true, nil
}

// isAboutObject reports whether a read's result leaves the other objects worth trying.
func isAboutObject(err error) bool {
	return err == nil || errors.As(err, new(*ObjectError)) || errors.Is(err, port.ErrNoKey)
}

// digest hashes a range of a segment's entries.
func (s *BucketReader) digest(o archive.Object, from, to uint64) (uint64, error) {
	sum := xxhash.New()
	err := s.read(o, func(in io.Reader) error {
		_, err := archive.ReadLog(in, o, func(e *raftpb.Entry) error {
			if from <= e.GetIndex() && e.GetIndex() <= to {
				fmt.Fprintln(sum, e.GetTerm(), xxhash.Sum64(e.GetData()))
			}
			return nil
		})
		return err
	})
	return sum.Sum64(), err
}
