package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
)

// StaleError returns the error in the file STALE if it refuses a start with this data, or nil. It
// is enforceVerdict for tools, which do not know the flags. owner is zero if the data names no
// member.
func StaleError(m FileSystem, dataDir string, log port.Disk, owner wal.Identity) error {
	v, err := readVerdictAt(m, filepath.Join(dataDir, datadir.MemberName, datadir.StaleName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("a start found this data stale, and its record can't be read: %w", err)
	}
	subject := wal.Identity{Cluster: v.cluster, Member: uint64(v.member)}
	if owner.Member != 0 && owner != subject || v.empty && walHasData(log) {
		return nil // the data was replaced since
	}
	return v
}

// NeverBootstrapped reports whether a directory provably holds only the files of an initial member
// whose bootstrap never completed. A member that joins or is repaired does not count.
func NeverBootstrapped(m FileSystem, dataDir, walDir string) bool {
	paths, err := datadir.Locate(m, dataDir, walDir)
	if err != nil || m.Exists(filepath.Join(datadir.FindNotes(m, dataDir), repairName)) {
		return false
	}
	ident, _, err := ReadIdentity(m, dataDir)
	if err != nil || len(ident.Joins) > 0 {
		return false
	}
	watermark, err := wal.ReadWatermark(m.Disk(paths.Snapshots))
	if err != nil || watermark == nil || watermark.Last > 0 {
		return false
	}
	log := m.Disk(paths.Log)
	_, _, _, err = wal.ReadIdentity(log) // a missing WAL is not an empty one
	return err == nil && !walHasData(log)
}
