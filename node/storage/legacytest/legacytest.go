// Package legacytest writes files as builds before data format 13 did, for tests and the simulator.
// netio/disk/disktest has the directories of real builds.
package legacytest

import (
	"errors"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// WriteLog writes the WAL of an initial member that has just bootstrapped. It adds the initial
// members in format version 1, and has no format upgrade, disk id or history id.
func WriteLog(d port.Disk, c core.Config) error {
	log, _, err := wal.Open(d, c.Identity(), wal.Options{SegmentBytes: c.SegmentBytes})
	if err != nil {
		return err
	}
	term := uint64(core.FirstTerm)
	batch := wal.Batch{
		HardState: &raftpb.HardState{Term: &term, Commit: new(uint64(len(c.Bootstrap)))},
	}
	for i, p := range core.SortedPeers(c.Bootstrap) {
		add := &logentry.Proposal{Change: &logentry.MemberChange{
			Kind:   logentry.AddVoter,
			Member: logentry.MemberInfo{ID: uint64(p.ID), Name: p.Name, PeerURLs: p.PeerURLs},
		}}
		e := core.ChangeEntry(add.Change, add.Encode(format.Oldest))
		e.Index, e.Term = new(uint64(i+1)), &term
		batch.Entries = append(batch.Entries, e)
	}
	return errors.Join(log.Write(batch), log.Close(), UseOldNames(d))
}

// UseOldNames renames the WAL segments and the files of entry times to *.log.
func UseOldNames(d port.Disk) error {
	names, err := d.List()
	for _, name := range names {
		if base, suffix, _ := strings.Cut(name, "."); suffix == "seg" || suffix == "marks" {
			err = errors.Join(err, d.Rename(name, base+".log"))
		}
	}
	return errors.Join(err, d.SyncDir())
}
