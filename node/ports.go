package node

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/quota"
	"github.com/detcd/detcd/node/shadow"
)

// Ports are a member's interfaces to the outside. The clock, network, disks, logger, WALLane,
// SnapshotLane and WatermarkLane are required.
type Ports struct {
	Clock   port.Clock
	Network port.Network
	// WALDisk holds the WAL, and SnapshotDisk the snapshots and the WAL's watermark. They may be
	// the same.
	WALDisk, SnapshotDisk port.Disk
	// The lanes run blocking work:
	//
	//   - WALLane writes the WAL.
	//   - SnapshotLane reads and writes snapshots.
	//   - WatermarkLane fsyncs the watermark.
	//   - HistoryLane reads old entries and the state for followers. It defaults to SnapshotLane.
	//   - ScrubLane verifies checksums. It defaults to HistoryLane.
	//   - ValueLane reads values that a write waits for. It defaults to HistoryLane.
	WALLane, SnapshotLane, WatermarkLane, HistoryLane, ScrubLane, ValueLane port.Lane
	Logger                                                                  port.Logger
	Observer                                                                core.Observer
	// TraceRead is called when a linearizable read begins that needs a ReadIndex request. The
	// function that it returns is called with the read index, if the read is confirmed. Both run
	// on the event loop, and must not call the member. Nil: reads are not traced.
	TraceRead func() (confirmed func(index uint64))
	// UpgradeDir converts a data directory of an earlier build. It is called once the data has
	// passed all checks, and before a file is written or renamed. It blocks, and may be nil.
	UpgradeDir func() error
	// FreeMemory returns unused memory to the operating system, in the background. It may be nil.
	FreeMemory func()
	// Compacted is called in a turn when a physical compaction has finished, with the number of
	// versions that it removed. It may be nil.
	Compacted func(versions uint64, took time.Duration)
	// Joined is called once, in a turn, when the member may serve clients (membership.Startup).
	// Nil: the member neither publishes its attributes nor requests to become a voter.
	Joined func()
	// Serves reports whether clients are being served, which may need checks after Joined. Until
	// then the member does not request to become a voter. Nil: clients are served at once.
	Serves func() bool
	// TokenKey generates the secret that signs a shadow's tokens before format.SigningKeys.
	TokenKey func() string
	// Space measures free memory and disk space (quota.SpaceMonitor). Nil: both are unlimited.
	Space *quota.SpacePorts
	// LogFits and StateFits are called during startup with the memory used so far by the entries
	// after the snapshot, and by the state. An error fails the start. Nil: no limit.
	LogFits, StateFits func(bytes int64) error
	// CheckSnapshotMemory is called on SnapshotLane with the total memory of the current state and
	// an incoming snapshot. An error aborts that transfer; space.ErrMayNotFit does so only if a
	// restart would free much of that memory. Nil: no limit.
	CheckSnapshotMemory func(bytes int64) error
	// Budget returns the current Limits.StoreBytes, without blocking. Nil: it is constant.
	Budget func() int64
	// CacheBudget returns the current Limits.CacheBytes, in the same way.
	CacheBudget func() int64
	// Scratch creates a temporary file, which is deleted on Close. Offline tools spill values to
	// it. Nil: values stay in memory.
	Scratch func() (port.File, error)
	// WallClock timestamps key versions and, with Config.RetainLog, applied entries. Nil: no times
	// are recorded, and nothing is removed by age.
	WallClock port.WallClock
	// Backup, if set, enables continuous backup while this member leads (package backup).
	Backup *backup.Config
	// Follow, if set, makes an empty cluster the shadow of another (package shadow).
	Follow *shadow.Config
}

// PrepareDir calls UpgradeDir, if that is set.
func (p *Ports) PrepareDir() error {
	if p.UpgradeDir == nil {
		return nil
	}
	if err := p.UpgradeDir(); err != nil {
		return fmt.Errorf("upgrade the data directory: %w", err)
	}
	return nil
}
