package node

import (
	"io"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/integrity"
	"github.com/detcd/detcd/node/internal/lease"
	"github.com/detcd/detcd/node/internal/membership"
	"github.com/detcd/detcd/node/internal/quota"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/internal/request"
	"github.com/detcd/detcd/node/internal/shadow"
	"github.com/detcd/detcd/node/internal/shipper"
	"github.com/detcd/detcd/node/internal/storage"
	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// This file exports the names that the layers under node/internal declare. Their fields and
// methods are documented there.

// Configuration of a member.
type (
	// Config configures a member. Optional fields have defaults.
	Config = core.Config
	// Limits bound how much work a member does at a time.
	Limits = core.Limits
	// Peer is an initial member of a cluster.
	Peer = core.Peer
	// Retained sets how many old snapshots and WAL segments a member keeps.
	Retained = core.Retained
	// History configures auto-compaction.
	History = core.History
	// SpacePorts measure a member's free memory and disk space.
	SpacePorts = quota.SpacePorts
	// BackupPorts enable continuous backup.
	BackupPorts = shipper.BackupPorts
	// FollowPorts make a member part of a shadow cluster.
	FollowPorts = shadow.FollowPorts
)

// Requests and their results.
type (
	// Rank identifies a request's client and priority.
	Rank = core.Rank
	// Patience reports whether a caller is still waiting for its response.
	Patience = core.Patience
	// Applied is the result of a proposal.
	Applied = core.Applied
	// Change is a requested membership change.
	Change = membership.Change
	// LeaseTTL is a lease's granted and remaining time.
	LeaseTTL = lease.TTL
)

// Events and status.
type (
	// Observer is notified of a member's events.
	Observer = core.Observer
	// Ignore is an Observer that does nothing. Embed it to observe only some events.
	Ignore = core.Ignore
	// Role is a member's Raft role.
	Role = core.Role
	// Standing is a member's term, leader and role.
	Standing = core.Standing
	// LogEntry is an entry of the Raft log.
	LogEntry = core.LogEntry
	// StateMark is an applied index and the state hash at it.
	StateMark = core.StateMark
	// Configuration is the membership after an entry.
	Configuration = core.Configuration
	// PointHash is the HashKV of a revision just before it was compacted.
	PointHash = integrity.PointHash
	// LeaseCounts counts lease operations.
	LeaseCounts = lease.Counts
	// Waiting describes the queued requests of one client.
	Waiting = request.Waiting
	// Cause is the reason why those requests wait.
	Cause = request.Cause
	// BackupStatus is the state of continuous backup.
	BackupStatus = shipper.BackupStatus
	// FollowStatus is the state of a shadow's member.
	FollowStatus = shadow.FollowStatus
)

// Roles.
const (
	Follower  = core.Follower
	Candidate = core.Candidate
	Leader    = core.Leader
)

// Causes of waiting: the client's limit of pending requests, no leader, a stalled WAL disk, and
// earlier requests in the queue.
const (
	ForRoom   = request.ForRoom
	ForLeader = request.ForLeader
	ForDisk   = request.ForDisk
	ForLog    = request.ForLog
)

const (
	// RestoredEntryTerm is the term of the entry that a restored state begins with.
	RestoredEntryTerm = core.RestoredEntryTerm
	// RestoredKeyPrefix marks a token signing key that was derived from a backup.
	RestoredKeyPrefix = membership.RestoredKeyPrefix
	// AwaitedTicks is how long the WAL is kept for a follower that makes no progress.
	AwaitedTicks = storage.AwaitedTicks
)

// Errors of requests.
var (
	// ErrStopped means that the member stopped. The request's outcome is unknown.
	ErrStopped = core.ErrStopped
	// ErrNotProposed means that the request timed out before it left the member.
	ErrNotProposed = core.ErrNotProposed
	// ErrElsewhere means that the request had no effect, and can be retried at another member.
	ErrElsewhere = core.ErrElsewhere
)

// Errors that halt a member, or refuse its start. Test for them with errors.Is.
var (
	// ErrLogMissing means that the member has run before, but its WAL is gone.
	ErrLogMissing = raftlog.ErrLogMissing
	// ErrDataLost means that this member's log or a peer's lacks acknowledged entries.
	ErrDataLost = core.ErrDataLost
	// ErrStaleData is the case of ErrDataLost that proves this member's own disk stale.
	ErrStaleData = core.ErrStaleData
	// ErrReopen means that the member must be closed and opened again, to load a received snapshot.
	ErrReopen = core.ErrReopen
	// ErrOutdated means that this build cannot read the cluster's format version.
	ErrOutdated = core.ErrOutdated
	// ErrDiffers means that the member's state hash differs from the majority's.
	ErrDiffers = integrity.ErrDiffers
	// ErrUndecided means that an entry depends on a value that no member can read.
	ErrUndecided = integrity.ErrUndecided
	// ErrBootstrapped means that the member's disk is empty, but it has participated before.
	ErrBootstrapped = membership.ErrBootstrapped
	// ErrRemoved means that the cluster has removed the member.
	ErrRemoved = membership.ErrRemoved
	// ErrFollowFlag means that --follow does not match the cluster.
	ErrFollowFlag = shadow.ErrFollowFlag
)

// CertainlyNotApplied reports whether an error of Propose or ChangeMembers, with Applied.Index
// zero, means that the request had no effect and never will.
func CertainlyNotApplied(err error) bool { return request.CertainlyNotApplied(err) }

// MemberIDFor derives the id of an initial member as etcd does.
func MemberIDFor(peerURLs []string, token string) port.MemberID {
	return core.MemberIDFor(peerURLs, token)
}

// ClusterIDFor derives the id of a cluster from its initial members as etcd does.
func ClusterIDFor(members []port.MemberID) uint64 { return core.ClusterIDFor(members) }

// FirstTermOf returns the term in which a cluster begins that is restored with a state.
func FirstTermOf(state *statemachine.View) uint64 { return core.FirstTermOf(state) }

// EncodeConfState encodes Raft's configuration as the state machine stores it.
func EncodeConfState(cs *raftpb.ConfState) []byte { return core.EncodeConfState(cs) }

// ChangeEntry returns the Raft entry of a membership change. encoded is its envelope.
func ChangeEntry(c *statemachine.MemberChange, encoded []byte) *raftpb.Entry {
	return core.ChangeEntry(c, encoded)
}

// DecodeEntry returns the decoded payload of a Raft entry, or nil if the entry has no effect. known
// is the newest format version to accept.
func DecodeEntry(e *raftpb.Entry, known format.Version) (*statemachine.Envelope, error) {
	p, err := core.DecodeStrict(e, known, nil)
	return p.Envelope, err
}

// MessageKind names the kind of a peer message, for traces.
func MessageKind(payload []byte) string { return wire.MessageKind(payload) }

// ForwardedBatch returns the encoded batch in a peer message of the kind "forward".
func ForwardedBatch(payload []byte) []byte { return request.ForwardedBatch(payload) }

// Roomy reports whether stored bytes are far enough below the quota to clear NOSPACE.
func Roomy(stored, limit int64) bool { return quota.BelowQuota(stored, limit) }

// OpenValues opens the value files on a disk for reading and writing.
func OpenValues(config Config, disk port.Disk) (*values.Files, error) {
	return storage.OpenValues(config, disk)
}

// OutsideOf returns the setting with which a state machine keeps its large values in files.
func OutsideOf(l *Limits, files *values.Files) statemachine.Outside {
	return storage.OutsideOf(l, files)
}

// WriteRest moves a newly built state's large values from memory to files. It blocks.
func WriteRest(machine *statemachine.Machine, files *values.Files) error {
	return storage.WriteRest(machine, files)
}

// WriteSnapshot writes a snapshot that may reference value files, and returns its size. It blocks.
func WriteSnapshot(
	c *Config, disk port.Disk, mark wal.SnapshotMark, content io.Reader, files *values.Files,
) (int64, error) {
	return storage.WriteSnapshot(c, disk, mark, content, files)
}
