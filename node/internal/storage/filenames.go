package storage

import (
	"time"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/timeline"
	"github.com/detcd/detcd/statemachine/format"
)

// fileNames is the task that renames the files called *.log, once the cluster's format version
// rules out a rollback to a build that needs those names. It raises the directory's format first.
// After a crash, the next start finds the format raised (Config.NewFileNames), and renames the
// remaining files.
type fileNames struct {
	core.NopTask
	env    *core.Env
	ports  *Ports
	writer *raftlog.Log

	begun   bool
	retryAt port.Instant
	// raised reports that the directory's format was raised in this run. Only ReachLane, which
	// writes the timeline, accesses it.
	raised bool
}

// renameRetry is the pause after a failure to raise the directory's format, as on a full disk.
const renameRetry = 5 * time.Second

var markFilesRenamed = mark.New("a running member renames its WAL segments")

// Tick implements core.Task.
func (n *fileNames) Tick(now port.Instant) {
	if n.env.Config().NewFileNames || n.ports.RaiseDirFormat == nil || n.begun || now < n.retryAt {
		return
	}
	if n.env.Machine().Format() < format.FileNames || n.ending() {
		return
	}
	n.begun = true
	var err error
	n.ports.ReachLane.Run(func() {
		err = n.ports.RaiseDirFormat()
		if err == nil {
			n.raised = true
			err = timeline.Rename(n.ports.SnapshotDisk)
		}
	}, func() {
		switch {
		case n.ending():
		case err != nil:
			n.env.Log(port.Warn, "failed to rename the data files called *.log; will retry",
				"error", err)
			n.begun = false
			n.retryAt = n.env.Now().Add(renameRetry)
		default:
			n.writer.RenameSegments(n.renamed)
		}
	})
}

// open finishes an interrupted renaming of the timeline. The WAL finishes its own. It blocks.
func (n *fileNames) open() error {
	if !n.env.Config().NewFileNames {
		return nil
	}
	return timeline.Rename(n.ports.SnapshotDisk)
}

func (n *fileNames) ending() bool {
	return n.env.Err() != nil || n.env.Stopping() || n.writer.Closed()
}

func (n *fileNames) renamed() {
	markFilesRenamed.Hit()
	n.env.Log(port.Info, "upgraded the data directory's format; older builds can no longer open it")
}

// noteTimes appends to the timeline, under the names that the directory allows. It runs on
// ReachLane.
func (n *fileNames) noteTimes(disk port.Disk, chapter uint64, marks []timeline.Mark) error {
	if n.env.Config().NewFileNames || n.raised {
		return timeline.NoteRenamed(disk, chapter, marks)
	}
	return timeline.Note(disk, chapter, marks)
}
