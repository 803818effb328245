package node

import "github.com/detcd/detcd/node/port"

// Ports are the doors of a member to the outside. All are required, except HistoryLane, ScrubLane, ValueLane, Observer, and those from FreeMemory on.
type Ports struct {
	Clock   port.Clock
	Network port.Network
	// WALDisk holds the log, SnapshotDisk the snapshots and how far the log reaches; they may be one and the same.
	WALDisk, SnapshotDisk port.Disk
	// WALLane runs the log's writes, SnapshotLane the reading and writing of snapshots, ReachLane the syncs of the file that says how far the
	// log reaches, HistoryLane the reading of old entries of the log, and of the state, for followers (nil: SnapshotLane does that too),
	// ScrubLane the reading of everything to compare its checksums (nil: HistoryLane does that too),
	// ValueLane the reading of values that a write waits for (nil: HistoryLane does that too).
	WALLane, SnapshotLane, ReachLane, HistoryLane, ScrubLane, ValueLane port.Lane
	Logger                                                              port.Logger
	Observer                                                            Observer
	// TraceRead is called when a linearizable read begins that needs a ReadIndex request. The
	// function that it returns is called with the read index, if the read is confirmed. Both run
	// on the event loop, and must not call the member. Nil: reads are not traced.
	TraceRead func() (confirmed func(index uint64))
	// RaiseDirFormat is datadir.Dir.RaiseFormat. It blocks. Nil: files keep their names.
	RaiseDirFormat func() error
	// FreeMemory gives memory that the process does not use back to the system, in its own time. It does not block. Nil: there is nothing to give back.
	FreeMemory func()
	// Joined is called once, in a turn, when the member may serve clients (membership.Startup). Nil:
	// the member does not publish itself, and claims no vote.
	Joined func()
	// Serves says whether clients have been let in since, which may take further checks. Until then
	// the member claims no vote. Nil: they are let in at once.
	Serves func() bool
	// TokenKey makes a key for tokens that nobody can guess (tokenkeys.go). Nil: as leader, this
	// member leaves the key of a restored cluster as it is, and nobody joins.
	TokenKey func() string
	// Space is what the member finds out with whether it has room (quota.SpaceMonitor). Nil: it
	// always has.
	Space *SpacePorts
	// LogFits and StateFits are told during a start how many bytes of memory the log after the snapshot
	// takes so far, and then the state. An error of theirs refuses the start. Nil: all fits.
	LogFits, StateFits func(bytes int64) error
	// BothFit is told in the snapshots' lane how many bytes of memory the member's state and one that
	// it is being sent take together. After an error that one is given up for now. Nil: all fits.
	BothFit func(bytes int64) error
	// Budget says what Limits.StoreBytes is now. It does not block. Nil: that does not change.
	Budget func() int64
	// Scratch makes a temporary file, which goes when it is closed. Tools that read a member's disks
	// keep there the values that they have no memory for. Nil: these stay in memory.
	Scratch func() (port.File, error)
	// Calendar says when versions of keys are written, and with Config.RetainLog when entries are applied. Nil: nothing is noted of
	// when things happened, and nothing goes for its age.
	Calendar port.Calendar
	// Backup has the member ship its log to a bucket while it leads (shipper.go). Nil: it does not.
	Backup *BackupPorts
	// Follow makes an empty cluster the shadow of another one (shadow.go). Nil: it is none.
	Follow *FollowPorts
}
