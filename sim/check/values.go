package check

import (
	"errors"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// Defects are places of a disk that do not give back what was written (world.Defect). They come while a member runs, which then meets them when it reads: old segments
// of its log for a follower, a snapshot that it has received, and all that it needs at its next start. It must not believe them. While it runs it goes on, and
// gives the follower a snapshot in place of old entries. At its start it refuses, says why and changes nothing, or it has lost nothing.

// Defective says whether a disk of the seat has defects.
func Defective(s *cluster.Seat) bool {
	for _, name := range cluster.DiskNames {
		if len(s.Host.Disk(name).Defects()) > 0 {
			return true
		}
	}
	return false
}

// Large values lie in files beside the snapshots. Once the log has given up an entry, such a file is
// all that a member has of the value. A member that finds one damaged gets it from another member.
// So a run damages values on a minority only, and never where the others may lack them.

// ValuePrefix is how the names of these files begin.
const ValuePrefix = "values-"

// IsValueFile says whether a file beside the log has values.
func IsValueFile(name string) bool { return strings.HasPrefix(name, ValuePrefix) }

// LacksValues says whether values on the seat's disk are damaged, or the next one will be.
func LacksValues(s *cluster.Seat) bool {
	disk := s.Host.Disk("snap")
	return disk.Misdirects(ValuePrefix) ||
		slices.ContainsFunc(disk.Defects(), func(d world.Defect) bool { return IsValueFile(d.File) })
}

// Pieces are where the values lie that a view leads to.
func Pieces(s *cluster.Seat, v *statemachine.View) (all []statemachine.Piece) {
	for _, f := range ValueFiles(s) {
		for _, p := range v.Pieces(f.Number) {
			all = append(all, p.Piece)
		}
	}
	return all
}

// Plain returns the key-value that lies in a place; nil where it was made smaller.
func Plain(s *cluster.Seat, p statemachine.Piece) *mvccpb.KeyValue {
	const (
		headerBytes = 9 // of a frame, see package values
		plainKind   = 2 // the kind of a frame, at the end of that
	)
	f, err := s.Host.Disk("snap").Open(values.Name(p.File))
	if err != nil {
		return nil
	}
	frame, kv := make([]byte, p.Bytes), &mvccpb.KeyValue{}
	if _, err := f.ReadAt(frame, p.Offset); err != nil || frame[headerBytes-1] != plainKind || proto.Unmarshal(frame[headerBytes:], kv) != nil {
		return nil
	}
	return kv
}

// Needs says whether a member needs one of the places that have defects, or its last snapshot has nothing
// but such a place for a value that the member still has.
func Needs(s *cluster.Seat, defects []world.Defect) bool {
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
	machine, _, err := snapshot.LoadWith(disk, summary.Snapshot, format.Newest, statemachine.Outside{From: 1, Files: files})
	if err != nil {
		return true
	}
	saved := machine.Published().Stored()
	for _, ok, err := saved.Next(); ok || err != nil; _, ok, err = saved.Next() {
		var valueErr *statemachine.ValueError
		if errors.As(err, &valueErr) {
			if kv, _ := v.ValueAt(valueErr.Key, valueErr.Revision); kv != nil {
				return true
			}
		}
	}
	return false
}

func overlapsDefect(s *cluster.Seat, v *statemachine.View, defects []world.Defect) bool {
	return slices.ContainsFunc(Pieces(s, v), func(p statemachine.Piece) bool {
		return slices.ContainsFunc(defects, func(d world.Defect) bool {
			return d.File == values.Name(p.File) && d.Off < p.Offset+int64(p.Bytes) && p.Offset < d.Off+d.Size
		})
	})
}
