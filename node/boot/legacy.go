package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
)

// Before data format 13 a cluster removed the old member and added a learner in two steps, and
// recorded no repair. So the member kept the file REPAIR until the learner was promoted. This build
// writes no such file, but finishes the repair that one describes.

const (
	repairName = "REPAIR"
	repairText = "cluster %x\nreplaces %x\nvotes %t\n"
)

// repairRecord is the content of REPAIR.
type repairRecord struct {
	cluster  uint64
	old      port.MemberID
	wasVoter bool // the old member's role
}

// readRepair returns nil if no repair is in progress.
func (s *Start) readRepair() (*repairRecord, error) {
	text, readErr := s.ReadNote(repairName)
	err := readErr
	if errors.Is(readErr, datadir.ErrNote) {
		err = nil // reported below
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	r := &repairRecord{}
	if _, err := fmt.Sscanf(text, repairText, &r.cluster, &r.old, &r.wasVoter); err != nil || readErr != nil {
		return nil, fmt.Errorf("%s is corrupt: %q; remove it, and start with --repair-from-peers"+seeReplace, s.metadataPath(repairName), text)
	}
	return r, nil
}

// repairLeftOldWAL reports whether a repair has begun, and only the old member's WAL is left: a
// --wal-dir can outlast its data directory. The peers may have added the new member by now, but
// that member could not open this WAL.
func (s *Start) repairLeftOldWAL() bool {
	if s.identityKnown {
		return false
	}
	r, _ := s.readRepair() // Finish reports an unreadable file
	if r == nil {
		return false
	}
	id, _, _, err := wal.ReadIdentity(s.FileSystem.Disk(s.Dir.LogPath()))
	return err == nil && id.Member == uint64(r.old)
}

// checkLegacyRepair refuses to start without the flag in the middle of such a repair.
func (s *Start) checkLegacyRepair() error {
	if s.RepairFromPeers || !s.repairLeftOldWAL() {
		return nil
	}
	return fmt.Errorf("the repair of this member is not finished (%s), and only its old "+
		"WAL is left (%s). If the files it last ran with are elsewhere, and `detcdctl member "+
		"list` still shows the ID that it replaces, put them in place; otherwise start with "+
		"--repair-from-peers%s"+seeReplace,
		s.metadataPath(repairName), s.Dir.LogPath(), s.repairCommandHint())
}

// legacyRepairAdded reports whether such a repair has removed old, and has also added its
// replacement, which has not started.
func (s *Start) legacyRepairAdded(peer memberList, old port.MemberID, urls []string) bool {
	if r, _ := s.readRepair(); r == nil || r.old != old { // Finish reports an unreadable file
		return false
	}
	members, _ := s.fetchMembers(peer.url, peer.cluster) // the next start asks again
	return slices.ContainsFunc(members, func(m *pb.Member) bool {
		return hasPeerURLs(m, urls) && len(m.GetClientURLs()) == 0
	})
}

// finishLegacyRepair removes REPAIR once the member has its predecessor's role. It returns the
// predecessor, or 0 if there is no such file.
func (s *Start) finishLegacyRepair(
	self port.MemberID, isVoter func() bool,
) (old port.MemberID, finished bool, err error) {
	r, err := s.readRepair()
	if r == nil {
		return 0, err == nil, err
	}
	if r.wasVoter && r.old != self && !isVoter() {
		return r.old, false, nil
	}
	if err := s.FileSystem.Remove(s.metadataPath(repairName)); err != nil {
		return r.old, false, fmt.Errorf("failed to remove this member's repair marker: %w", err)
	}
	return r.old, true, nil
}
