package check

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine"
)

// A gap in the backups takes two steps, and each is judged when it happens: a member deletes
// entries that await upload, and a leader skips them.

// skippedLog is a leader's decision to upload none of the entries that follow one.
type skippedLog struct {
	series string
	after  uint64
}

// backlog is what the checks know of a process's WAL.
type backlog struct {
	segments []wal.SegmentInfo // as of the last turn
	// excessBefore is the entry before which the WAL has exceeded its limit for backups.
	excessBefore uint64
	// unreadable is set if the last upload of the log has failed at a read of the disk.
	unreadable bool
}

// backlogFactor is how many times RetainBytes the WAL keeps for backups, at least.
const backlogFactor = 64

func backupProgress(p *cluster.Process) statemachine.BackupProgress {
	v := p.Member.AcquireView()
	defer v.Release()
	return v.BackupProgress()
}

// checkBacklog requires a cause when a member deletes entries that no note records as uploaded.
func (c *Checks) checkBacklog(p *cluster.Process) (again bool) {
	b, segments := cluster.Local[backlog](p), p.Member.WALSegments()
	old := b.segments
	b.segments = segments
	if len(old) == 0 || len(segments) == 0 || &old[0] == &segments[0] {
		return false
	}
	noted := backupProgress(p).LastUpload()
	for _, list := range [][]wal.SegmentInfo{old, segments} {
		var bytes int64
		for _, s := range list {
			if s.Before > noted {
				bytes += s.Bytes
			}
		}
		if bytes >= backlogFactor*cmp.Or(c.Setup.Node.RetainBytes, 64<<20) {
			b.excessBefore = max(b.excessBefore, list[len(list)-1].Before)
		}
	}
	s := p.Replica
	lowOnSpace := c.Setup.TightDisks || s.Host.Disk("wal").WasFilled() ||
		s.Host.Disk("snap").WasFilled()
	if noted > 0 && old[0].Before <= noted && noted < segments[0].Before &&
		noted >= max(b.excessBefore, s.Installed) && !lowOnSpace && !s.FoundDamage {
		c.Failf("the WAL is kept until it is backed up", "%s has deleted the entries up to %d, "+
			"but the backups end at %d", s, segments[0].Before, noted)
	}
	return false
}

// recordingWALReads wraps the content of a log segment, to tell whether the disk delivers it.
func recordingWALReads(p *cluster.Process, write func(io.Writer) error) func(io.Writer) error {
	return func(w io.Writer) error {
		host := p.Replica.Host
		// A failed listing of the segments is no failed read, but has the same effect.
		failures := func() uint64 { return host.FailedReads() + host.Disk("wal").InjectedErrors() }
		before := failures()
		err := write(w)
		cluster.Local[backlog](p).unreadable = err != nil && failures() > before
		return err
	}
}

// checkSkippedLog examines the WAL of a leader that announces a gap.
func (c *Checks) checkSkippedLog(s *cluster.Replica, message string) {
	if !strings.HasPrefix(message, "the backups have a gap") {
		return
	}
	p := s.Process
	after, first := p.Member.UploadsAfter(), p.Member.WALSegments()[0].Before
	if after >= max(first, s.Installed) && !cluster.Local[backlog](p).unreadable &&
		!damagedAfter(s, after) {
		c.Failf("a gap in the backups has a cause", "%s skips the entries after %d, but its WAL "+
			"has all after %d", s, after, first)
	}
	c.backups.skips = append(c.backups.skips, skippedLog{backupProgress(p).History, after})
}

// damagedAfter reports whether the part of a member's WAL that follows an entry is damaged.
func damagedAfter(s *cluster.Replica, entry uint64) bool {
	files, _ := s.Host.Disk("wal").Peek()
	err := wal.Replay(files, entry, func(*raftpb.Entry) error { return nil })
	_, damaged := errors.AsType[*wal.CorruptError](err)
	return damaged
}

// LeaderLacked reports whether a leader of a series or its predecessors has skipped entries that
// its WAL lacked, after an entry between from and to.
func (c *Checks) LeaderLacked(series string, from, to uint64) bool {
	return slices.ContainsFunc(c.backups.skips, func(s skippedLog) bool {
		return c.descends(series, s.series) && from <= s.after && s.after <= to
	})
}
