// Package format lists all format versions: that of the cluster, and those of a member's files and
// peer protocol.
//
// Members share the Raft log and the state, so each must be able to read the others' writes.
// The cluster's format version decides the encoding. It is replicated state, starts at Oldest, and
// only increases. The leader proposes a format upgrade when every member can read the next version.
// Members can therefore be upgraded one at a time, and rolled back until the format is upgraded.
//
// A build reads the stored data of every version, but serves only from Floor on.
//
// A new version needs a constant, a row in table, and a new value of newest (newest.go). HACKING.md
// lists the other steps.
package format

import "fmt"

// Version is a cluster's format version.
type Version uint8

// The format versions.
const (
	// Batches is the format of detcd 0.1.0. An entry is a batch of requests, or a Raft
	// configuration change with an initial member in JSON. Every cluster's first entries have it.
	Batches Version = 1 + iota
	// ProposalHeaders gives every proposal a header with its origin, callers, trace and body: a
	// batch, a membership change or an administrative action. The state holds the format version.
	ProposalHeaders
	// Users adds users, roles and permissions. Requests and membership changes are authorized by
	// their callers.
	Users
	// Comparison adds the exchange of state hashes. A CORRUPT alarm with a member ID affects only
	// that member. Entries and state are unchanged.
	Comparison
	// MemberDir moves a member's files to member/ in the data directory, where older builds do not
	// look. Entries and state are unchanged.
	MemberDir
	// ValueFiles moves large values to value files, which local snapshots reference. Entries and
	// state are unchanged.
	ValueFiles
	// Reserve allows updates of existing keys during a NOSPACE alarm, up to a reserve. The state
	// holds the remaining reserve. Entries are unchanged.
	Reserve
	// Authors adds each version's user, client address and time to entries and state.
	Authors
	// Departures adds to the state the removed members whose votes may still be needed. A batch is
	// sent to the leader of one term. Builds that read this version send hints
	// (node/peer/hints.go), and recognize their own member/snap/db
	// (node/storage/datadir/guard.go). Entries are unchanged.
	Departures
	// ReadSets adds read sets to entries, and hot keys to the state.
	ReadSets
	// Backups adds the name and progress of the backup series to the state, and entries that update
	// them.
	Backups
	// Shadows adds a shadow's source and promotion phase to the state. Entries have one more
	// request type.
	Shadows
	// FileNames renames the data files that end in ".log", which log cleanup jobs would delete. It
	// also adds a promotion's preflight, deadline and attestations to a shadow's state.
	FileNames
	// BackupLinks adds a record of the uploaded objects to backup notes and the state. From it on,
	// each object in a bucket names its predecessor (bucket format 2).
	BackupLinks
	// Census lets a restarted member ask the voters where their logs end, before it helps to elect
	// a leader (node/peer/census.go).
	Census
)

// GuardedShadows copies a lease's TTL together with its keys, and lets a shadow serve only the root
// role while it cannot notice changes of its source's users. It is the same version as Census.
const GuardedShadows = Census

// Admission records each member's disk in the state. A new voter counts only once it has caught up,
// and a repair is one change (node/members.md). It is the same version as FileNames.
const Admission = FileNames

// StoredValues lets a snapshot for a peer contain values as they are stored, compressed or as
// deltas. It is the same version as BackupLinks.
const StoredValues = BackupLinks

// SigningKeys replaces the shared secret that signs tokens by the members' public keys. It is the
// same version as Census.
const SigningKeys = Census

// OwnedSeries adds the place of the leader, and a series' predecessor, to backup notes and the
// state. From it on, a bucket has markers, and full backups have values as they are stored (bucket
// format 3). It is the same version as Census.
const OwnedSeries = Census

// Gaps lets a restored or recovered cluster skip revisions in a batch, and adds the skipped ones to
// the state (statemachine/gap.go). It is the same version as Census.
const Gaps = Census

const (
	// Oldest is the oldest version that this build reads, and that of a cluster's first entries.
	Oldest = Batches
	// Floor is the oldest version in which this build serves. A leader raises an older one at once
	// (node/request/floor.go).
	Floor = FileNames
	// Newest is the newest version that this build reads. The build tag detcd_oldformat lowers it
	// by one, for manual tests of mixed clusters. Tests and the simulator use
	// core.Config.KnownFormat.
	Newest = newest
)

// Parts are the encodings of a version. Each is the number of the version that introduced it.
type Parts struct {
	Proposal Version // package logentry (legacy.go for 1); a log entry begins with this number
	State    Version // the snapshot stream (statemachine/snapshot.go)
}

// table has a row for each version.
var table = [...]Parts{
	Batches:         {Proposal: Batches, State: Batches},
	ProposalHeaders: {Proposal: ProposalHeaders, State: ProposalHeaders},
	Users:           {Proposal: Users, State: Users},

	Comparison: {Proposal: Users, State: Users},
	MemberDir:  {Proposal: Users, State: Users},
	ValueFiles: {Proposal: Users, State: Users},
	Reserve:    {Proposal: Users, State: Reserve},
	Authors:    {Proposal: Authors, State: Authors},
	Departures: {Proposal: Authors, State: Departures},
	ReadSets:   {Proposal: ReadSets, State: ReadSets},
	Backups:    {Proposal: Backups, State: Backups},
	Shadows:    {Proposal: Backups, State: Shadows},
	FileNames:  {Proposal: Backups, State: FileNames},

	BackupLinks: {Proposal: BackupLinks, State: BackupLinks},
	Census:      {Proposal: Census, State: Census},
}

// Parts returns v's encodings. It panics if v is unknown.
func (v Version) Parts() Parts {
	if v < Oldest || int(v) >= len(table) {
		panic(fmt.Sprintf("format: there is no version %d", v))
	}
	return table[v]
}

// The formats of one member's files, or between two members. They may change with a build, as a
// member reads any that it finds at startup. To keep a rollback possible, a new number is written
// only once the cluster's format version allows it.
const (
	Log       = 1 // node/storage/wal: segment headers
	Watermark = 1 // node/storage/wal: the watermark file
	Snapshot  = 1 // node/storage/snapshot: the file around the stream
	Timeline  = 1 // node/storage/entrytimes: the times at which entries were applied
	Values    = 1 // node/storage/values: value files
	Archive   = 1 // node/backup/archive: the content of log segments in a bucket

	// Wire and WireOldest are the newest and oldest peer protocol (frames and message kinds) of
	// this build. Versions 3 and 4 are encoded alike. The number tells detcd 0.2.0, which is
	// refused, from a later build that reads the same format versions (package links).
	Wire       = 4
	WireOldest = 3
)

// Range is the versions that a build reads, inclusive.
type Range struct{ Oldest, Newest Version }

// String returns "format version 2" or "format versions 1 to 2".
func (r Range) String() string {
	if r.Oldest == r.Newest {
		return fmt.Sprintf("format version %d", r.Newest)
	}
	return fmt.Sprintf("format versions %d to %d", r.Oldest, r.Newest)
}

// NewerError reports data in a format version that the reader does not know.
type NewerError struct {
	What    string // describes the data
	Version Version
	Known   Version // the newest that the reader knows
}

func (e *NewerError) Error() string {
	return fmt.Sprintf("%s has format version %d; this build reads up to version %d", e.What, e.Version, e.Known)
}
