package identity

// DiskState is what a start has found in the data directory.
type DiskState uint8

// Disk states.
const (
	// Intact data has an initialized log.
	Intact DiskState = iota
	// Empty means that the log is missing as a whole, or was never initialized.
	Empty
	// Damaged data cannot be opened, or its state differs from the majority's.
	Damaged
)

// Listing is how a peer's member list shows a member.
type Listing uint8

// Listings.
const (
	Unlisted Listing = iota
	Unstarted
	Started
)

// RepairFacts are all that the decision to repair a member depends on.
type RepairFacts struct {
	// Enabled is --repair-from-peers.
	Enabled bool
	Disk    DiskState
	// Lost reports that an earlier start found the member's data lost, or began its repair.
	Lost bool
	// Answered reports that a peer has sent its member list. That list may be outdated.
	Answered bool
	// Own is how it shows the id that the data directory or the flags give. Other is how it shows
	// another id at this member's peer URLs.
	Own, Other Listing
	// Claimed reports that the data directory has taken its id in the cluster that lists Other, and
	// that the cluster has not yet said that this id was removed.
	Claimed bool
}

// RepairAction is what a start does about its data.
type RepairAction uint8

// Repair actions.
const (
	// Open opens the data as it is. That refuses damaged data, and peers refuse a lost member.
	Open RepairAction = iota
	// Retry asks the peers again.
	Retry
	// ReplaceOwn and ReplaceOther ask the cluster to replace that id. The cluster refuses if the
	// member was removed, or if its data is of another history (see MayReplace).
	ReplaceOwn
	ReplaceOther
	// JoinOther takes the other id, which waits for a disk.
	JoinOther
)

// DecideRepair returns what a start does. It never gives up intact data.
func DecideRepair(f RepairFacts) RepairAction {
	switch {
	case !f.Enabled || f.Disk == Intact:
		return Open
	case f.Disk == Damaged && !f.Answered:
		return Retry
	case f.Disk == Damaged:
		return ReplaceOwn
	case !f.Answered:
		return Open // it may be a new cluster
	case f.Own == Started:
		return ReplaceOwn
	case f.Other == Unstarted && !f.Claimed: // a lagging peer may list a removed predecessor
		return JoinOther
	case f.Other == Started:
		return ReplaceOther
	case f.Lost:
		return ReplaceOwn
	}
	return Open
}

// MayReplace reports whether a cluster may replace a member whose disk is described by r. Only the
// same history is sure to have all writes that the disk has acknowledged.
func MayReplace(cluster HistoryID, r Remains) bool { return !r.HasData || r.History == cluster }

// Remains describes the disk of a member that asks to be replaced.
type Remains struct {
	// HasData reports that the disk may hold entries of History.
	HasData bool
	History HistoryID
}
