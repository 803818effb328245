package space

// Candidate is a value file that is mostly garbage.
type Candidate struct {
	// Number identifies the file.
	Number uint32
	// CopyBytes is the space that a copy of its live values takes.
	CopyBytes int64
	// InSnapshot reports that the latest snapshot references the file.
	InSnapshot bool
}

// Cleaning describes the value files that the collector would like to clean.
type Cleaning struct {
	// Candidates are the files, in order of preference.
	Candidates []Candidate
	// BatchBytes is the size of the copies at which no more files are added to a batch.
	BatchBytes int64
	// SnapshotFrees reports that some files are referenced only by the latest snapshot.
	SnapshotFrees bool
}

// PlanCopies returns the files whose live values may be copied now.
//
// If there are none, snapshot reports whether a snapshot would help. It would if it frees files. It
// also would if only the uncertainty of its size prevents a copy, which a new snapshot resolves:
// the new entries may add much or nothing to it.
func PlanCopies(c Cleaning, s Sizes, free Free) (files []uint32, snapshot bool) {
	files = c.batch(free, func(copies int64) bool {
		if c.SnapshotFrees && !Enough(free.Data, copies+s.Target()) {
			return false
		}
		return snapshotFits(s, free, copies, s.MaxSnapshot())
	})
	if len(files) > 0 {
		return files, false
	}
	bestCase := c.batch(free, func(copies int64) bool {
		return snapshotFits(s, free, copies, s.MinSnapshot())
	})
	return nil, c.SnapshotFrees || len(bestCase) > 0
}

// batch selects candidates whose copies fit. If the latest snapshot references any of them, the
// total size of the copies must also satisfy leavesSnapshot.
func (c Cleaning) batch(free Free, snapshotStillFits func(copies int64) bool) (files []uint32) {
	var total int64
	var inSnapshot bool
	for _, f := range c.Candidates {
		if total >= c.BatchBytes {
			break
		}
		copies := total + f.CopyBytes
		needsSnapshot := inSnapshot || f.InSnapshot
		if !Enough(free.Data, copies) || needsSnapshot && !snapshotStillFits(copies) {
			continue
		}
		files = append(files, f.Number)
		total = copies
		inSnapshot = needsSnapshot
	}
	return files
}
