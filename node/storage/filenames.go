package storage

import (
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/entrytimes"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/statemachine/format"
)

// fileNames is the task that renames the files called *.log, once the cluster's format version
// rules out a rollback to a build that needs those names. It raises the directory's format first.
// After a crash, the next start finds the format raised (Config.NewFileNames), and renames the
// remaining files.
type fileNames struct {
	core.NopTask
	env   *core.Env
	ports *Ports
	log   *raftlog.Log

	started bool
	retryAt port.Instant
	// raised reports that the directory's format was raised in this run. Only WatermarkLane, which
	// writes the timeline, accesses it.
	raised bool
}

// renameBackoff is the pause after a failure to raise the directory's format, as on a full disk.
const renameBackoff = 5 * time.Second

var markFilesRenamed = mark.New("a running member renames its WAL segments")

// Tick implements core.Task.
func (f *fileNames) Tick(now port.Instant) {
	if f.env.Config().NewFileNames || f.ports.RaiseDirFormat == nil {
		return
	}
	if f.started || now < f.retryAt {
		return
	}
	if f.env.Machine().Format() < format.FileNames || f.stopping() {
		return
	}
	f.started = true
	var err error
	f.ports.WatermarkLane.Run(func() {
		err = f.ports.RaiseDirFormat()
		if err == nil {
			f.raised = true
			err = entrytimes.Rename(f.ports.SnapshotDisk)
		}
	}, func() {
		switch {
		case f.stopping():
		case err != nil:
			f.env.Log(port.Warn, "failed to rename the data files called *.log; will retry",
				"error", err)
			f.started = false
			f.retryAt = f.env.Now().Add(renameBackoff)
		default:
			f.log.RenameSegments(f.renamed)
		}
	})
}

// open finishes an interrupted renaming of the timeline. The WAL finishes its own. It blocks.
func (f *fileNames) open() error {
	if !f.env.Config().NewFileNames {
		return nil
	}
	return entrytimes.Rename(f.ports.SnapshotDisk)
}

func (f *fileNames) stopping() bool {
	return f.env.Err() != nil || f.env.Stopping() || f.log.Closed()
}

func (f *fileNames) renamed() {
	markFilesRenamed.Hit()
	f.env.Log(port.Info, "upgraded the data directory's format; older builds can no longer open it")
}

// appendTimeline appends to the timeline, under the names that the directory allows. It runs on
// WatermarkLane.
func (f *fileNames) appendTimeline(disk port.Disk, chapter uint64, marks []entrytimes.Mark) error {
	if f.env.Config().NewFileNames || f.raised {
		return entrytimes.AppendRenamed(disk, chapter, marks)
	}
	return entrytimes.Append(disk, chapter, marks)
}
