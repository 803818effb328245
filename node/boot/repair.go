package boot

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
)

// A member whose data is damaged or lost has forgotten its votes and acknowledgements, so it cannot
// come back under its id. With --repair-from-peers:
//
//  1. It requests a replacement from a peer. One entry removes the old id, and adds a new one
//     in the same role, which records its predecessor.
//  2. It moves its old data aside atomically, and joins under the new id.
//
// After a crash it starts over, and the replicated state makes step 1 idempotent. node/members.md
// explains why this is safe. legacy.go finishes a repair that began before data format 13.

// Repairable reports whether --repair-from-peers can fix the error of a failed start.
func Repairable(m FileSystem, err error) bool {
	return isDamage(m, err) || errors.Is(err, raftlog.ErrLogMissing) ||
		errors.Is(err, integrity.ErrDiffers)
}

// walHasData reports whether a WAL has an entry, snapshot or hard state. A WAL with only
// incarnations belongs to a new member, or to one that lost its data and was refused by its peers.
func walHasData(log port.Disk) bool {
	hasData, _ := inspectWAL(log) // opening the WAL reports the error
	return hasData
}

// inspectWAL is walHasData with the read error, if any. An unreadable WAL may have data.
func inspectWAL(log port.Disk) (hasData bool, err error) {
	_, _, term, err := wal.ReadIdentity(log)
	if errors.Is(err, port.ErrNotExist) {
		return false, nil
	}
	if err != nil || term > 0 {
		return true, err
	}
	err = wal.Dump(log, func(r wal.Record) error {
		if r.Kind == "entry" || r.Kind == "snapshot" || r.Kind == "hardstate" {
			return errWALHasData
		}
		return nil
	})
	if errors.Is(err, errWALHasData) {
		return true, nil
	}
	return err != nil, err
}

var errWALHasData = errors.New("the WAL has data")

// memberList is a peer's view of its cluster. The peer may lag.
type memberList struct {
	url     string
	cluster uint64
	members []*pb.Member
}

// repairState is the input of a repair decision.
type repairState struct {
	identity.RepairFacts
	// ownID is the member whose data this directory has or should have, and cluster its cluster.
	ownID   port.MemberID
	cluster uint64
	// otherMember is the member that RepairFacts.Other describes, and otherList the list with it.
	otherMember *pb.Member
	otherList   memberList

	lists   []memberList
	ownURLs []string // according to --initial-cluster
	// damage is the error of the previous start, or nil.
	damage error
	// readErr has kept the WAL from being inspected, and is no sign of damage.
	readErr error
	// peerErrs joins the errors of the peers that returned no usable list.
	peerErrs error
}

// maybeRepair replaces this member if its data is damaged or lost, and returns the new identity. It
// returns nil if there is nothing to repair. damage is the error of the previous start.
func (s *Start) maybeRepair(self port.MemberID, cluster uint64, damage error) (*Identity, error) {
	if err := s.checkLegacyRepair(); err != nil || !s.RepairFromPeers {
		return nil, err
	}
	if damage == nil && s.lostOnlyWAL() {
		damage = raftlog.ErrLogMissing
	}
	var removed []port.MemberID // known to be removed, though lagging peers still list them
	announced := false
	for s.round = 0; ; s.round++ {
		st, err := s.gatherRepairState(self, cluster, damage, removed)
		if st.readErr != nil {
			return nil, st.readErr
		}
		if err != nil && damage != nil {
			return nil, fmt.Errorf("%w; --repair-from-peers does not help: %w", damage, err)
		}
		// The old WAL of an interrupted repair is unusable too, and waiting corrects no flag. An
		// empty or intact disk starts without peers, as the only member of a cluster must.
		if err != nil && st.Disk == identity.Damaged {
			return nil, err
		}
		old := st.ownID
		switch identity.DecideRepair(st.RepairFacts) {
		case identity.Open:
			onlyPredecessors := s.identityKnown && !slices.Contains(removed, self)
			if len(removed) > 0 && st.Own == identity.Unlisted && !onlyPredecessors {
				return nil, s.alreadyRemovedError(removed[0])
			}
			return nil, nil
		case identity.Retry:
			if err := s.waitForPeers(s.round+1, st.peerErrs); err != nil {
				return nil, err
			}
			continue
		case identity.JoinOther:
			if s.JoinExisting && !s.identityKnown && !st.Lost {
				return nil, nil // an ordinary join, which also checks the flags
			}
			ident := joinIdentity(st.otherList.cluster, st.otherMember, st.otherList.members)
			return &ident, s.resetDataDir(&ident, old)
		case identity.ReplaceOther:
			old = port.MemberID(st.otherMember.GetID())
			st.cluster = st.otherList.cluster
		}
		if !announced {
			announced = true
			if err := s.checkMounted(); err != nil {
				return nil, err
			}
			if err := s.announceRepair(st.cluster, old, damage); err != nil {
				return nil, err
			}
		}
		ident, refusals, err := s.requestReplacement(&st, old)
		switch {
		case ident != nil && s.identityKnown && ident.Self == self:
			return nil, nil // a lagging peer has listed this member's predecessor
		case ident != nil:
			return ident, s.resetDataDir(ident, old)
		case errors.Is(err, call.ErrRemovedBefore) && st.Disk == identity.Empty &&
			!slices.Contains(removed, old):
			removed = append(removed, old) // the operator may have added a member in its place
			continue
		case errors.Is(err, call.ErrRemovedBefore):
			return nil, s.alreadyRemovedError(old)
		case err == nil:
			err = s.waitForPeers(s.round+1, errors.Join(refusals, st.peerErrs))
		}
		if err != nil {
			return nil, err
		}
	}
}

// checkMounted refuses a new member while a disk is not mounted. The old one's data may be intact,
// and the new data would go to another disk.
func (s *Start) checkMounted() error {
	for _, dir := range []string{s.DataDir, s.WALDir} {
		if dir == "" || s.MissingMount == nil {
			continue
		}
		if point := s.MissingMount(dir); point != "" {
			return fmt.Errorf("no new member is created, as the disk of %s is not mounted: run "+
				"`mount %s`. If that disk is lost or unused, mount a new one, or remove it from "+
				"/etc/fstab", dir, point)
		}
	}
	return nil
}

// lostOnlyWAL reports whether the WAL is empty although the snapshot directory shows that it had
// entries. Such a disk is damaged, not empty: its snapshots may be the last copy of their history.
func (s *Start) lostOnlyWAL() bool {
	if !s.emptyWAL() {
		return false
	}
	disk := s.FileSystem.Disk(s.Dir.SnapshotPath())
	watermark, _ := wal.ReadWatermark(disk) // Open reports read errors
	snapshots, _ := snapshot.List(disk)
	return watermark != nil && watermark.Last > 0 || len(snapshots) > 0
}

func (s *Start) alreadyRemovedError(old port.MemberID) error {
	return fmt.Errorf("%w: the cluster no longer has member %x. To rejoin, add it as a new member "+
		"(`detcdctl member add`), and start it with an empty %s"+seeAdd,
		call.ErrRemovedBefore, uint64(old), s.dirsToClear())
}

// dirsToClear names the directories that the operator must empty.
func (s *Start) dirsToClear() string {
	if s.WALDir != "" {
		return "data directory and --wal-dir"
	}
	return "data directory"
}

func (s *Start) announceRepair(cluster uint64, old port.MemberID, damage error) error {
	fields := []any{"old-member-id", old}
	if damage != nil {
		fields = append(fields, "error", damage)
	}
	s.Logger.Log(port.Warn, "the data of this member is damaged or lost; asking the cluster to "+
		"replace the member", fields...)
	return s.recordLoss(cluster, old, damage)
}

// gatherRepairState inspects the data directory and, unless it is intact, queries all peers.
func (s *Start) gatherRepairState(
	self port.MemberID, cluster uint64, damage error, removed []port.MemberID,
) (st repairState, err error) {
	st = s.inspectDisk(self, cluster, damage)
	// A --wal-dir can outlast its data directory. With the directory gone, the flags alone would
	// make this start join as the replacement of an interrupted repair, on the old member's WAL.
	orphaned := st.Disk == identity.Intact && !s.identityKnown && s.JoinExisting
	if st.Disk == identity.Intact && !orphaned {
		return st, nil
	}
	if err := s.queryPeers(&st, removed); err != nil {
		return st, err
	}
	if orphaned && st.Other == identity.Unstarted && st.otherList.cluster == st.cluster {
		st.Disk = identity.Damaged
	}
	if st.Disk == identity.Damaged && st.ownID == 0 && st.peerErrs == nil {
		return st, fmt.Errorf("no readable file says which member this is, and the peers list no "+
			"started member at its peer URLs. Move the %s away, and start again"+seeAdd,
			s.dirsToClear())
	}
	return st, nil
}

func (s *Start) inspectDisk(self port.MemberID, cluster uint64, damage error) repairState {
	st := repairState{ownID: self, cluster: cluster, damage: damage}
	st.Enabled = s.RepairFromPeers
	log := s.FileSystem.Disk(s.Dir.LogPath())
	if damage != nil || s.repairLeftOldWAL() {
		st.Disk = identity.Damaged
	} else if empty, err := s.readsEmpty(); empty {
		st.Disk = identity.Empty
	} else {
		st.readErr = err
	}
	if id, _, _, err := wal.ReadIdentity(log); st.ownID == 0 && st.Disk != identity.Empty &&
		err == nil {
		st.ownID = port.MemberID(id.Member)
		st.cluster = id.Cluster
	}
	verdict, err := s.readVerdict() // enforceVerdict reports an unreadable one
	if err == nil && verdict.empty && (st.ownID == 0 || st.ownID == verdict.member) {
		st.ownID = verdict.member
		st.cluster = verdict.cluster
		st.Lost = true
	}
	if initial, err := s.InitialMembers(); st.ownID == 0 && !s.JoinExisting && err == nil {
		st.ownID = initial.Self
		st.cluster = initial.Cluster
	}
	return st
}

func (s *Start) queryPeers(st *repairState, removed []port.MemberID) error {
	peers, own, err := s.initialPeerURLs()
	if err != nil {
		return err
	}
	st.ownURLs = own
	for _, u := range peers {
		cluster, members, err := s.Peers.FetchMemberList(u)
		if err == nil && cluster != st.cluster && s.identityKnown && st.Disk == identity.Damaged {
			err = fmt.Errorf("it belongs to cluster %x, and this member to %x", cluster, st.cluster)
		}
		if err != nil {
			st.peerErrs = errors.Join(st.peerErrs, fmt.Errorf("%s: %w", u, err))
			continue
		}
		st.lists = append(st.lists, memberList{url: u, cluster: cluster, members: members})
		st.Answered = true
	}
	if st.Disk == identity.Empty && !s.identityKnown {
		removed = slices.Concat(removed, st.movedMembers())
	}
	for _, list := range st.lists {
		for _, m := range list.members {
			listing := identity.Unstarted
			if len(m.GetClientURLs()) > 0 {
				listing = identity.Started
			}
			switch id := port.MemberID(m.GetID()); {
			case slices.Contains(removed, id):
			case id == st.ownID && list.cluster == st.cluster:
				st.Own = max(st.Own, listing)
			case hasPeerURLs(m, own) && listing > st.Other:
				st.Other = listing
				st.otherMember = m
				st.otherList = list
			}
		}
	}
	st.Claimed = (s.identityKnown || st.Lost) && st.otherList.cluster == st.cluster && !slices.Contains(removed, st.ownID)
	// If the lists disagree, only a request shows which is outdated. Each is tried in turn.
	if st.Disk == identity.Empty && st.Other == identity.Started && s.round > 0 &&
		st.otherList.url == st.lists[0].url {
		st.Own = identity.Unlisted
	}
	switch {
	case st.Own != identity.Unlisted:
		st.Other = identity.Unlisted
	case !s.identityKnown && st.Other == identity.Started:
		// Nothing on the disk names a member, or it names one that was replaced long ago.
		st.ownID = port.MemberID(st.otherMember.GetID())
		st.cluster = st.otherList.cluster
		st.Own = identity.Started
	}
	return nil
}

// movedMembers returns the members that a peer lists elsewhere, while it lists a new member at this
// address. A lagging peer may still list one of them here, but its data is intact.
func (st *repairState) movedMembers() (ids []port.MemberID) {
	unstartedHere := func(m *pb.Member) bool { return hasPeerURLs(m, st.ownURLs) && len(m.GetClientURLs()) == 0 }
	for _, list := range st.lists {
		if !slices.ContainsFunc(list.members, unstartedHere) {
			continue
		}
		for _, m := range list.members {
			if !hasPeerURLs(m, st.ownURLs) {
				ids = append(ids, port.MemberID(m.GetID()))
			}
		}
	}
	return ids
}

// requestReplacement tries the peers that have responded, until one replaces old. It returns the
// new member, or else each peer's refusal. An error fails the start.
func (s *Start) requestReplacement(st *repairState, old port.MemberID) (ident *Identity, refusals, err error) {
	remains, err := s.remainingHistory(st)
	if err != nil {
		return nil, nil, err
	}
	req := ReplacementRequest{
		URLs:    st.ownURLs,
		HasData: remains.HasData,
		History: uint64(remains.History),
	}
	for _, list := range st.lists {
		for _, m := range list.members {
			if m.GetID() != uint64(old) {
				continue
			}
			if advertised := sorted(s.AdvertisePeerURLs); hasPeerURLs(m, advertised) {
				req.URLs = advertised // it has moved, and --initial-cluster is out of date
			}
		}
	}
	for _, list := range st.lists {
		if list.cluster != st.cluster {
			continue
		}
		ident, refusal, err := s.requestReplacementFrom(list, old, req)
		if ident != nil || err != nil {
			return ident, nil, err
		}
		refusals = errors.Join(refusals, fmt.Errorf("%s: %w", list.url, refusal))
	}
	return nil, refusals, nil
}

// remainingHistory returns the cluster history whose entries the data directory may hold.
func (s *Start) remainingHistory(st *repairState) (identity.DiskContents, error) {
	if st.Disk == identity.Empty {
		return identity.DiskContents{}, nil
	}
	snapshots := s.FileSystem.Disk(s.Dir.SnapshotPath())
	found, err := identity.Read(s.FileSystem.Disk(s.Dir.LogPath()), snapshots)
	if errors.Is(st.damage, identity.ErrMissing) {
		err = identity.ErrMissing
	}
	if err != nil {
		return identity.DiskContents{}, fmt.Errorf("--repair-from-peers cannot tell whether the "+
			"cluster has this member's writes: %w. If it has, move the data directory away, and "+
			"start again"+seeReplace, err)
	}
	if found.Exists {
		return identity.DiskContents{HasData: found.Final, History: found.Genesis.History()}, nil
	}
	// The directory is from before data format 13, or its first start was interrupted.
	watermark, _ := wal.ReadWatermark(snapshots)
	return identity.DiskContents{HasData: watermark == nil || watermark.Last > 0}, nil
}

// requestReplacementFrom sends the request to one peer. After a refusal the caller tries the next
// peer. err fails the start.
func (s *Start) requestReplacementFrom(
	peer memberList, old port.MemberID, req ReplacementRequest,
) (ident *Identity, refusal, err error) {
	resp, refusal := s.Peers.RequestReplacement(peer.url, peer.cluster, old, req)
	if resp == call.ErrRemovedBefore.Error() && s.legacyRepairAdded(peer, old, req.URLs) {
		resp = ""
	}
	switch {
	case refusal != nil:
		return nil, refusal, nil
	case resp == call.ErrRemovedBefore.Error():
		return nil, nil, call.ErrRemovedBefore
	case resp == call.ErrOtherClusterHistory.Error():
		return nil, nil, fmt.Errorf("--repair-from-peers does not replace this member, as its data "+
			"may be the last copy: %w (%s). See "+
			"docs/disaster-recovery.md#members-have-different-histories",
			call.ErrOtherClusterHistory, peer.url)
	case resp != "":
		return nil, errors.New(resp), nil
	}
	members, refusal := s.fetchMembers(peer.url, peer.cluster)
	members = slices.DeleteFunc(members, func(m *pb.Member) bool { return m.GetID() == uint64(old) })
	i := slices.IndexFunc(members, func(m *pb.Member) bool { return hasPeerURLs(m, req.URLs) })
	if i < 0 {
		return nil, cmp.Or(refusal, errors.New("the peer does not list the new member yet")), nil
	}
	return new(joinIdentity(peer.cluster, members[i], members)), nil, nil
}

// handleMissingWALDir handles an error of opening the data directory, if --wal-dir does not exist,
// as when its disk is not mounted. With --repair-from-peers the WAL counts as lost, provided that a
// peer lists this member as started.
func (s *Start) handleMissingWALDir(err error) error {
	if s.WALDir == "" || s.FileSystem.Exists(s.WALDir) {
		return err
	}
	if !s.RepairFromPeers {
		if s.hasInitialPeers() {
			err = fmt.Errorf("%w. If it is lost and the cluster is running, start with "+
				"--repair-from-peers%s"+seeReplace, err, s.repairCommandHint())
		}
		return err
	}
	var st repairState
	if s.queryPeers(&st, nil) != nil || st.Own != identity.Started {
		return fmt.Errorf("%w; --repair-from-peers does not help: no reachable peer knows this "+
			"member", err)
	}
	if err := s.checkMounted(); err != nil {
		return err
	}
	if err := s.FileSystem.MakeDir(s.WALDir); err != nil {
		return err
	}
	return s.open()
}

// resetDataDir gives the data directory to the new member, and keeps the old data in it.
func (s *Start) resetDataDir(ident *Identity, old port.MemberID) error {
	staged, err := s.Dir.Staging(false)
	if err != nil {
		return err
	}
	if err := s.stageIdentity(staged, *ident, old); err != nil {
		return err
	}
	kept, err := s.Dir.Exchange(fmt.Sprintf("damaged-%x", uint64(old)))
	if err != nil {
		return err
	}
	s.Logger.Log(port.Info, "this member was replaced under a new ID and replicates from its "+
		"peers; the remaining old data is kept",
		"local-member-id", ident.Self, "old-member-id", old, "kept-in", kept)
	s.identityKnown = true
	s.replaced = old
	if err := s.CloseDir(); err != nil {
		return err
	}
	return s.open()
}

// stageIdentity writes the metadata files of the member that takes the directory over from old.
func (s *Start) stageIdentity(staged *datadir.Staging, ident Identity, old port.MemberID) error {
	err := WriteIdentity(s.FileSystem, staged.Notes, ident)
	if err != nil || !s.FileSystem.Exists(s.metadataPath(offline.CorruptName)) {
		return err
	}
	// Rewrite CORRUPT, as a truncated one would refuse the new member too.
	return datadir.WriteNote(s.FileSystem, staged.Note(offline.CorruptName),
		fmt.Sprintf(corruptText, uint64(old)))
}

// initialPeerURLs returns the other members' peer URLs in --initial-cluster, and this member's.
func (s *Start) initialPeerURLs() (peers, own []string, err error) {
	byName, names, err := s.parseInitialCluster()
	if err != nil {
		return nil, nil, fmt.Errorf("--repair-from-peers needs --initial-cluster to find the "+
			"peers: %w", err)
	}
	for _, name := range names {
		if name != s.Name {
			peers = append(peers, byName[name]...)
		}
	}
	if len(peers) == 0 {
		return nil, nil, fmt.Errorf("--repair-from-peers: --initial-cluster=%s names no other "+
			"member that has the data. List the other members there, if there are any", s.InitialCluster)
	}
	first := s.round % len(peers)
	return slices.Concat(peers[first:], peers[:first]), byName[s.Name], s.Peers.Prepare()
}

// hasPeerURLs reports whether a member's peer URLs equal urls, which must be sorted.
func hasPeerURLs(m *pb.Member, urls []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(m.GetPeerURLs())), urls)
}

// startedAtURLs reports whether a member has these sorted peer URLs, and has started.
func startedAtURLs(m *pb.Member, urls []string) bool {
	return hasPeerURLs(m, urls) && len(m.GetClientURLs()) > 0
}

// fetchMembers returns a peer's member list, if the peer belongs to cluster.
func (s *Start) fetchMembers(url string, cluster uint64) ([]*pb.Member, error) {
	actual, members, err := s.Peers.FetchMemberList(url)
	if err == nil && actual != cluster {
		return nil, fmt.Errorf("it belongs to cluster %x, and this member to %x", actual, cluster)
	}
	return members, err
}

// waitForPeers waits before the next round of requests, and logs the cause at powers of two.
func (s *Start) waitForPeers(round int, cause error) error {
	if round&(round-1) == 0 {
		s.Logger.Log(port.Warn, "waiting for the other members to replace this one; this "+
			"requires quorum", "error", cause)
	}
	return s.Peers.Wait(RetryInterval)
}

// Finish completes a repair or a set-aside after the member has joined. isVoter reports whether the
// member is a voter, and may block until it is.
func (s *Start) Finish(self port.MemberID, isVoter func() bool) error {
	old, finished, err := s.finishLegacyRepair(self, isVoter)
	old = cmp.Or(old, s.replaced)
	if finished && old != 0 && old != self {
		s.Logger.Log(port.Info, "this member is repaired", "local-member-id", self,
			"old-member-id", old)
	}
	return cmp.Or(err, s.clearSetAside())
}
