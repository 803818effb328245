package check

import (
	"errors"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

// A defect (world.Defect) is a disk extent that does not return the written data. A member finds
// one when it reads old WAL segments for a follower, a received snapshot, or its files at startup.
// It must not trust such data. A running member continues, and sends the follower a snapshot
// instead. A starting member refuses, reports the cause and changes nothing, or has lost nothing.

// Defective reports whether any of a member's disks has defects.
func Defective(s *cluster.Replica) bool {
	for _, name := range cluster.DiskNames {
		if len(s.Host.Disk(name).Defects()) > 0 {
			return true
		}
	}
	return false
}

// Large values are in files beside the snapshots. Once the WAL is truncated, such a file is the
// member's only copy, and the member repairs a damaged value from a peer. So a run seldom damages
// values on a majority.

// ValuePrefix is the prefix of the names of value files.
const ValuePrefix = "values-"

// IsValueFile reports whether name is that of a value file.
func IsValueFile(name string) bool { return strings.HasPrefix(name, ValuePrefix) }

// LacksValues reports whether a member's value files are damaged, or will be by the next write.
func LacksValues(s *cluster.Replica) bool {
	disk := s.Host.Disk("snap")
	return disk.Misdirects(ValuePrefix) ||
		slices.ContainsFunc(disk.Defects(), func(d world.Defect) bool { return IsValueFile(d.File) })
}

// Extents returns the file locations of the values that a view references.
func Extents(s *cluster.Replica, v *statemachine.View) (all []store.Extent) {
	for _, f := range ValueFiles(s) {
		for _, p := range v.Extents(f.Number) {
			all = append(all, p.Extent)
		}
	}
	return all
}

// PlainValue returns the key-value at a location, or nil if it is compressed or unreadable.
func PlainValue(s *cluster.Replica, p store.Extent) *mvccpb.KeyValue {
	const (
		headerBytes = 9 // of a frame: see package values
		plainKind   = 2 // a frame kind, in the header's last byte
	)
	f, err := s.Host.Disk("snap").Open(values.Name(p.File))
	if err != nil {
		return nil
	}
	defer f.Close()
	frame, kv := make([]byte, p.Bytes), &mvccpb.KeyValue{}
	if _, err := f.ReadAt(frame, p.Offset); err != nil || frame[headerBytes-1] != plainKind || proto.Unmarshal(frame[headerBytes:], kv) != nil {
		return nil
	}
	return kv
}

// Needs reports whether a member's state references one of the defects, or its last snapshot cannot
// read a value that the member still has.
func Needs(s *cluster.Replica, defects []world.Defect) bool {
	if s.Process == nil {
		return true
	}
	v := s.Process.Member.AcquireView()
	defer v.Release()
	if overlapsDefect(s, v, defects) {
		return true
	}
	disk := s.Host.Disk("snap")
	summary, err := wal.Verify(s.Host.Disk("wal"))
	if err != nil || summary.Snapshot.Index == 0 {
		return err != nil
	}
	files, err := values.Open(disk, summary.Identity, values.Options{})
	if err != nil {
		return true
	}
	machine, _, err := snapshot.LoadWith(disk, summary.Snapshot, format.Newest, store.External{From: 1, Files: files})
	if err != nil {
		return true
	}
	saved := machine.Published().Stored()
	for _, ok, err := saved.Next(); ok || err != nil; _, ok, err = saved.Next() {
		var valueErr *store.ValueError
		if errors.As(err, &valueErr) {
			if kv, _ := v.ValueAt(valueErr.Key, valueErr.Revision); kv != nil {
				return true
			}
		}
	}
	return false
}

func overlapsDefect(s *cluster.Replica, v *statemachine.View, defects []world.Defect) bool {
	return slices.ContainsFunc(Extents(s, v), func(p store.Extent) bool {
		return slices.ContainsFunc(defects, func(d world.Defect) bool {
			return d.File == values.Name(p.File) && d.Off < p.Offset+int64(p.Bytes) && p.Offset < d.Off+d.Size
		})
	})
}
