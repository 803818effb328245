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

type Peer = core.Peer

type Config = core.Config

type Retained = core.Retained

type History = core.History

func EncodeConfState(cs *raftpb.ConfState) []byte {
	return core.EncodeConfState(cs)
}

func ChangeEntry(c *statemachine.MemberChange, encoded []byte) *raftpb.Entry {
	return core.ChangeEntry(c, encoded)
}

func DecodeEntry(e *raftpb.Entry, known format.Version) (envelope *statemachine.Envelope, err error) {
	return core.DecodeEntry(e, known)
}

const RestoredEntryTerm = core.RestoredEntryTerm

func FirstTermOf(state *statemachine.View) uint64 {
	return core.FirstTermOf(state)
}

var ErrStopped = core.ErrStopped

var ErrNotProposed = core.ErrNotProposed

var ErrElsewhere = core.ErrElsewhere

var ErrDataLost = core.ErrDataLost

var ErrStaleData = core.ErrStaleData

var ErrOutdated = core.ErrOutdated

func MemberIDFor(peerURLs []string, token string) port.MemberID {
	return core.MemberIDFor(peerURLs, token)
}

func ClusterIDFor(members []port.MemberID) uint64 {
	return core.ClusterIDFor(members)
}

type Limits = core.Limits

type Role = core.Role

const Follower = core.Follower

const Candidate = core.Candidate

const Leader = core.Leader

type LogEntry = core.LogEntry

type StateMark = core.StateMark

type Configuration = core.Configuration

type Standing = core.Standing

type Observer = core.Observer

type Ignore = core.Ignore

type Applied = core.Applied

type Rank = core.Rank

type Patience = core.Patience

var ErrDiffers = integrity.ErrDiffers

type PointHash = integrity.PointHash

var ErrUndecided = integrity.ErrUndecided

type LeaseTTL = lease.TTL

type LeaseCounts = lease.Counts

type Change = membership.Change

var ErrBootstrapped = membership.ErrBootstrapped

var ErrRemoved = membership.ErrRemoved

const RestoredKeyPrefix = membership.RestoredKeyPrefix

func Roomy(stored, limit int64) bool {
	return quota.BelowQuota(stored, limit)
}

type SpacePorts = quota.SpacePorts

var ErrLogMissing = raftlog.ErrLogMissing

type Waiting = request.Waiting

type Cause = request.Cause

const ForRoom = request.ForRoom

const ForLeader = request.ForLeader

const ForDisk = request.ForDisk

const ForLog = request.ForLog

func ForwardedBatch(payload []byte) []byte {
	return request.ForwardedBatch(payload)
}

func CertainlyNotApplied(err error) bool {
	return request.CertainlyNotApplied(err)
}

type FollowPorts = shadow.FollowPorts

type FollowStatus = shadow.FollowStatus

var ErrFollowFlag = shadow.ErrFollowFlag

type BackupPorts = shipper.BackupPorts

type BackupStatus = shipper.BackupStatus

const AwaitedTicks = storage.AwaitedTicks

func OpenValues(config Config, disk port.Disk) (*values.Files, error) {
	return storage.OpenValues(config, disk)
}

func OutsideOf(l *Limits, files *values.Files) statemachine.Outside {
	return storage.OutsideOf(l, files)
}

func WriteRest(machine *statemachine.Machine, files *values.Files) error {
	return storage.WriteRest(machine, files)
}

func WriteSnapshot(c *Config, disk port.Disk, mark wal.SnapshotMark, content io.Reader, files *values.Files) (int64, error) {
	return storage.WriteSnapshot(c, disk, mark, content, files)
}

func MessageKind(payload []byte) string {
	return wire.MessageKind(payload)
}
