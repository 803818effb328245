package identity

// DiskState is the state of the data directory at startup.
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

// RepairFacts are the inputs of the decision to repair a member.
type RepairFacts struct {
	// Enabled is --repair-from-peers.
	Enabled bool
	Disk    DiskState
	// Lost reports that an earlier start found the member's data lost, or began its repair.
	Lost bool
	// Answered reports that a peer has sent its member list. That list may be outdated.
	Answered bool
	// Own is how that list shows the id from the data directory or the flags. Other is how it shows
	// another id at this member's peer URLs.
	Own, Other Listing
	// Claimed reports that the data directory has taken its id in the cluster that lists Other, and
	// that the cluster has not yet reported this id as removed.
	Claimed bool
}

// RepairAction is a start's decision about its data.
type RepairAction uint8

// Repair actions.
const (
	// Open opens the data as it is. That refuses damaged data, and peers refuse a lost member.
	Open RepairAction = iota
	// Retry queries the peers again.
	Retry
	// ReplaceOwn and ReplaceOther request the replacement of that id. The cluster refuses if the
	// member was removed, or if its data is of another history (see MayReplace).
	ReplaceOwn
	ReplaceOther
	// JoinOther takes the other id, which waits for a disk.
	JoinOther
)

// DecideRepair returns a start's next step. It never discards intact data.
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
func MayReplace(cluster HistoryID, r DiskContents) bool {
	return !r.HasData || r.History == cluster
}

// DiskContents describes the disk of a member that requests its replacement.
type DiskContents struct {
	// HasData reports that the disk may hold entries of History.
	HasData bool
	History HistoryID
}
