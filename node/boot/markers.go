package boot

import (
	"fmt"
	"path/filepath"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
)

// A refused start or a partial wipe leaves a directory without entries or snapshots, but with
// markers of a member: FORMAT, IDENTITY, STALE, a watermark, an empty WAL. Any marker forbids a
// bootstrap and a start under the old member id, as the data may only be unmounted. None prevents
// joining under a new id that the peers list as unstarted, since that member has not voted.

// onlyMarkers reports whether the open directory has neither entries nor snapshots.
func (s *Start) onlyMarkers() bool { return s.emptyWAL() && !s.hasSnapshots() }

func (s *Start) snapshotDisk() port.Disk {
	return s.FileSystem.Disk(filepath.Join(s.DataDir, datadir.MemberName, datadir.SnapshotName))
}

// hasSnapshots returns true if in doubt.
func (s *Start) hasSnapshots() bool {
	snapshots, err := snapshot.List(s.snapshotDisk())
	return err != nil || len(snapshots) > 0
}

// markerAdvice returns the advice for a refused directory that has only markers.
func (s *Start) markerAdvice() string {
	paths := []string{
		filepath.Join(s.DataDir, datadir.MemberName),
		filepath.Join(s.DataDir, datadir.FormatName),
	}
	if s.WALDir != "" {
		paths = append(paths, "the contents of "+s.WALDir)
	}
	return "Only marker files are left here. If the data was deleted on purpose, delete " +
		strings.Join(paths, " and ") + " to start as a new member"
}

var markJoinOverMarkers = mark.Rare(
	"a new member joins in a directory with its predecessor's markers")

// joinOverMarkers gives a directory with only markers to the member that was added in place of old,
// and returns that member. It returns nil if there is none, or no marker blocks the join.
func (s *Start) joinOverMarkers(old Identity) (*Identity, error) {
	if !s.JoinExisting || !s.onlyMarkers() || s.FileSystem.Exists(s.metadataPath(repairName)) {
		return nil, nil
	}
	owner := old.OfLog()
	if owner.Member == 0 {
		owner, _, _, _ = wal.ReadIdentity(s.FileSystem.Disk(s.Dir.LogPath())) // zero without a WAL
	}
	if owner.Member == 0 && !s.hasRunBefore() {
		return nil, nil
	}
	ident, err := s.findSuccessor(owner)
	if ident == nil {
		return nil, err
	}
	markJoinOverMarkers.Hit()
	return ident, s.resetDataDir(ident, port.MemberID(owner.Member))
}

// keepInterruptedID prefers the id in the empty WAL of an interrupted first start to a listed one
// that has already run, which this disk could never take. The list may be a lagging peer's.
func (s *Start) keepInterruptedID(listed Identity) Identity {
	owner, _, _, err := wal.ReadIdentity(s.FileSystem.Disk(s.Dir.LogPath()))
	if err == nil && listed.Used && owner.Cluster == listed.Cluster && s.onlyMarkers() &&
		s.Dir.LogInside() {
		listed.Self = port.MemberID(owner.Member)
	}
	return listed
}

// findSuccessor returns the unstarted member other than old that the cluster lists at this member's
// peer URLs, or nil. It requires a majority: one lagging peer may list a predecessor of old, and
// taking that id would discard the disk id with which old is admitted.
func (s *Start) findSuccessor(old wal.Identity) (*Identity, error) {
	byName, names, err := s.parseInitialCluster()
	if err != nil || len(names) < 2 {
		return nil, nil // the start continues, and reports these flags if it needs them
	}
	if err := s.Peers.Prepare(); err != nil {
		return nil, err
	}
	for start := s.Peers.Now(); ; {
		ident, listed, mismatch := s.pollSuccessor(old, byName, names)
		if ident != nil || !listed || s.Peers.Now().Sub(start) >= s.Timeout {
			return ident, mismatch
		}
		if err := s.Peers.Wait(RetryInterval); err != nil {
			return nil, err
		}
	}
}

// pollSuccessor queries each peer once. listed reports that any of them lists a successor. mismatch
// is set if a majority does, but --initial-cluster differs from its list.
func (s *Start) pollSuccessor(
	old wal.Identity, byName map[string][]string, names []string,
) (successor *Identity, listed bool, mismatch error) {
	votes := map[wal.Identity]int{}
	for _, name := range without(names, []string{s.Name}) {
		list := s.fetchMemberList(byName[name])
		c := s.compareMembers(byName, names, list.members)
		self := c.matched[s.Name]
		id := wal.Identity{Cluster: list.cluster, Member: self.GetID()}
		unstarted := self != nil && len(self.GetClientURLs()) == 0
		if !unstarted || id == old || !isStartedVoter(c.matched[name]) {
			continue
		}
		votes[id]++
		voters := 0
		for _, m := range list.members {
			if isStartedVoter(m) {
				voters++
			}
		}
		switch {
		case 2*votes[id] <= voters:
		case len(c.differences()) > 0:
			mismatch = memberMismatchError(list.url, list.cluster, c)
		default:
			return new(joinIdentity(list.cluster, self, list.members)), true, nil
		}
	}
	return nil, len(votes) > 0, mismatch
}

func isStartedVoter(m *pb.Member) bool { return !m.GetIsLearner() && len(m.GetClientURLs()) > 0 }

// fetchMemberList returns the list from the first of these URLs that responds, or an empty one.
func (s *Start) fetchMemberList(urls []string) memberList {
	for _, url := range urls {
		cluster, members, err := s.Peers.FetchMemberList(url)
		if err == nil {
			return memberList{url: url, cluster: cluster, members: members}
		}
	}
	return memberList{}
}

// openWithoutWAL handles a directory that was refused with datadir.ErrWALLocation.
func (s *Start) openWithoutWAL(refusal error) error {
	if s.hasRestoredWAL() {
		if err := s.moveRestoredWAL(); err != nil {
			return fmt.Errorf("move the restored WAL to %s: %w", s.WALDir, err)
		}
		return s.open()
	}
	for _, dir := range []string{s.DataDir, s.WALDir, datadir.WALDirOf(s.FileSystem, s.DataDir)} {
		log, found := datadir.FindLog(s.FileSystem, dir)
		if s.hasSnapshots() || dir != "" && found && walHasData(s.FileSystem.Disk(log)) {
			return s.handleMissingWALDir(refusal)
		}
	}
	old, _, err := ReadIdentity(s.FileSystem, s.DataDir)
	var ident *Identity
	if err == nil && s.JoinExisting {
		ident, err = s.findSuccessor(old.OfLog())
	}
	if err != nil {
		return err
	}
	if ident == nil {
		return s.handleMissingWALDir(fmt.Errorf("%w. %s", refusal, s.markerAdvice()))
	}
	if err := datadir.ForgetWALLocation(s.FileSystem, s.DataDir, s.WALDir); err != nil {
		return err
	}
	return s.open() // joinOverMarkers follows
}
