package core

// Level is how much of a resource is left. Each level implies the shortage of the one before.
type Level uint8

// The levels, in order.
const (
	// Unknown is the level before the first measurement.
	Unknown Level = iota
	// Enough leaves room for more data.
	Enough
	// Low leaves only the room to delete data, and to compact.
	Low
	// Exhausted means that writes will soon fail.
	Exhausted
)

// String returns the name of the level.
func (l Level) String() string { return [...]string{"unknown", "enough", "low", "exhausted"}[l] }

// Quorum is what a member knows of the others' space, as the last leader saw it.
type Quorum struct {
	// Space is the level of the best quorum of working voters. It is Exhausted if none works.
	Space Level
	// Leader describes the leader's state.
	Leader Footprint
}

// Footprint is the space that a state takes. A field is 0 if it is unknown.
type Footprint struct {
	// Stored excludes pinned versions, as a snapshot neither has nor releases them.
	Stored, Memory, Keys int64
	// Compacted is the revision of the last compaction.
	Compacted int64
}

// Footprint returns that of this member's state.
func (e *Env) Footprint() Footprint {
	view := e.machine.Published()
	stored, _ := view.Sizes()
	return Footprint{
		Stored: stored - view.PinnedBytes(), Memory: e.machine.Memory(), Keys: int64(view.Keys()),
		Compacted: max(view.CompactRevision(), 0),
	}
}

// NotExhausted reports whether the cluster can continue without a member that is Exhausted.
func (q Quorum) NotExhausted() bool { return q.Space == Enough || q.Space == Low }
