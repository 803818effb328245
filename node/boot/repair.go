package boot

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/internal/identity"
	"github.com/detcd/detcd/node/internal/lineage"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/wal"
)

// A member whose data is damaged or lost has forgotten its votes and acknowledgements, so it cannot
// come back under its id. With --repair-from-peers:
//
//  1. It asks a peer to replace its id. One entry removes the old id, and adds a new one in the
//     same role, which records whom it replaces.
//  2. It moves its old data aside in one step, and joins under the new id.
//
// After a crash it starts over, and the replicated state makes step 1 idempotent. node/members.md
// says why this is safe. legacy.go has what a cluster before format 13 needs in addition.

// Repairable says whether a start has failed for a reason that --repair-from-peers mends.
func Repairable(m Machine, err error) bool {
	return damaged(m, err) || errors.Is(err, node.ErrLogMissing) || errors.Is(err, node.ErrDiffers)
}

// hasBegun says whether a log holds anything beside the runs that it has seen. One that does not is
// that of a new member, or of one that has lost its data: a start that was refused, as the others
// knew the member, leaves such a log.
func hasBegun(log port.Disk) bool {
	_, _, term, err := wal.Whose(log)
	if errors.Is(err, port.ErrNotExist) {
		return false
	}
	if err != nil || term > 0 {
		return true // if something is wrong with it, the start says so
	}
	return wal.Dump(log, func(r wal.Record) error {
		if r.Kind == "entry" || r.Kind == "snapshot" || r.Kind == "hardstate" {
			return errBegun
		}
		return nil
	}) != nil
}

var errBegun = errors.New("the log has begun")

// memberList is a peer's view of its cluster. The peer may lag.
type memberList struct {
	url     string
	cluster uint64
	members []*pb.Member
}

// survey is what a start knows when it decides on a repair.
type survey struct {
	identity.RepairFacts
	// own is the id whose data this directory has or should have, and cluster its cluster.
	own     port.MemberID
	cluster uint64
	// other is the member that RepairFacts.Other describes, and by is the list that has it.
	other *pb.Member
	by    memberList

	lists []memberList
	urls  []string // this member's, as --initial-cluster has them
	// damage is why the previous start has failed, or nil.
	damage error
	// silence says why peers have not answered.
	silence error
}

// repair replaces this member by a new one if its data is damaged or lost, and returns the new
// one. It returns nil if there is nothing to repair. damage is why the previous start has failed.
func (s *Start) repair(self port.MemberID, cluster uint64, damage error) (*Identity, error) {
	if err := s.checkLegacyRepair(); err != nil || !s.RepairFromPeers {
		return nil, err
	}
	if damage == nil && s.lostOnlyWAL() {
		damage = node.ErrLogMissing
	}
	var removed []port.MemberID // though lagging peers still list them
	announced := false
	for s.round = 0; ; s.round++ {
		v, err := s.survey(self, cluster, damage, removed)
		if err != nil && damage != nil {
			return nil, fmt.Errorf("%w; --repair-from-peers does not help: %w", damage, err)
		}
		old := v.own
		switch identity.DecideRepair(v.RepairFacts) {
		case identity.Open:
			onlyPredecessors := s.known && !slices.Contains(removed, self)
			if len(removed) > 0 && v.Own == identity.Unlisted && !onlyPredecessors {
				return nil, s.removedBefore(removed[0])
			}
			return nil, nil
		case identity.Retry:
			if err := s.waitForPeers(s.round+1, v.silence); err != nil {
				return nil, err
			}
			continue
		case identity.JoinOther:
			if s.JoinExisting && !s.known && !v.Lost {
				return nil, nil // an ordinary join, which also checks the flags
			}
			who := joining(v.by.cluster, v.other, v.by.members)
			return &who, s.beginAnew(&who, old)
		case identity.ReplaceOther:
			old = port.MemberID(v.other.GetID())
			v.cluster = v.by.cluster
		}
		if !announced {
			announced = true
			if err := s.announceRepair(v.cluster, old, damage); err != nil {
				return nil, err
			}
		}
		who, refusals, err := s.askToBeReplaced(&v, old)
		switch {
		case who != nil && s.known && who.Self == self:
			return nil, nil // a lagging peer has listed this member's predecessor
		case who != nil:
			return who, s.beginAnew(who, old)
		case errors.Is(err, call.ErrRemovedBefore) && v.Disk == identity.Empty &&
			!slices.Contains(removed, old):
			removed = append(removed, old) // the operator may have added a member in its place
			continue
		case errors.Is(err, call.ErrRemovedBefore):
			return nil, s.removedBefore(old)
		case err == nil:
			err = s.waitForPeers(s.round+1, errors.Join(refusals, v.silence))
		}
		if err != nil {
			return nil, err
		}
	}
}

// lostOnlyWAL reports whether the WAL is empty although the snapshot directory shows that it had
// entries. Such a disk is damaged, not empty: its snapshots may be the last copy of their history.
func (s *Start) lostOnlyWAL() bool {
	if !s.emptyWAL() {
		return false
	}
	disk := s.Machine.Disk(s.Dir.SnapshotPath())
	reach, _ := wal.ReadReach(disk) // Open reports what cannot be read
	snapshots, _ := snapshot.List(disk)
	return reach != nil && reach.Last > 0 || len(snapshots) > 0
}

func (s *Start) removedBefore(old port.MemberID) error {
	return fmt.Errorf("%w: the cluster no longer has member %x. To rejoin, add it as a new member "+
		"(`detcdctl member add`), and start it with an empty %s"+seeAdd,
		call.ErrRemovedBefore, uint64(old), s.directories())
}

// directories names all that the operator must empty.
func (s *Start) directories() string {
	if s.WALDir != "" {
		return "data directory and --wal-dir"
	}
	return "data directory"
}

func (s *Start) announceRepair(cluster uint64, old port.MemberID, damage error) error {
	about := []any{"old-member-id", old}
	if damage != nil {
		about = append(about, "error", damage)
	}
	s.Logger.Log(port.Warn, "the data of this member is damaged or lost; asking the cluster to "+
		"replace the member", about...)
	return s.recordLoss(cluster, old, damage)
}

// survey looks at the data directory and, unless that is intact, asks all peers for their members.
func (s *Start) survey(
	self port.MemberID, cluster uint64, damage error, removed []port.MemberID,
) (v survey, err error) {
	v = s.surveyDisk(self, cluster, damage)
	// A --wal-dir can outlast its data directory. Without that, the flags alone would make this
	// start join as the replacement of an interrupted repair, on the old member's WAL.
	orphaned := v.Disk == identity.Intact && !s.known && s.JoinExisting
	if v.Disk == identity.Intact && !orphaned {
		return v, nil
	}
	if err := s.surveyPeers(&v, removed); err != nil {
		return v, err
	}
	if orphaned && v.Other == identity.Unstarted && v.by.cluster == v.cluster {
		v.Disk = identity.Damaged
	}
	if v.Disk == identity.Damaged && v.own == 0 && v.silence == nil {
		return v, fmt.Errorf("no readable file says which member this is, and the peers list no "+
			"started member at its peer URLs. Move the %s away, and start again"+seeAdd,
			s.directories())
	}
	return v, nil
}

func (s *Start) surveyDisk(self port.MemberID, cluster uint64, damage error) survey {
	v := survey{own: self, cluster: cluster, damage: damage}
	v.Enabled = s.RepairFromPeers
	log := s.Machine.Disk(s.Dir.LogPath())
	switch {
	case damage != nil || s.cutOffBesideOldLog():
		v.Disk = identity.Damaged
	case !hasBegun(log):
		v.Disk = identity.Empty
	}
	if id, _, _, err := wal.Whose(log); v.own == 0 && v.Disk != identity.Empty && err == nil {
		v.own = port.MemberID(id.Member)
		v.cluster = id.Cluster
	}
	lost, err := s.readVerdict() // enforceVerdict reports an unreadable one
	if err == nil && lost.empty && (v.own == 0 || v.own == lost.member) {
		v.own = lost.member
		v.cluster = lost.cluster
		v.Lost = true
	}
	if founders, err := s.Founders(); v.own == 0 && !s.JoinExisting && err == nil {
		v.own = founders.Self
		v.cluster = founders.Cluster
	}
	return v
}

func (s *Start) surveyPeers(v *survey, removed []port.MemberID) error {
	peers, own, err := s.peersToAsk()
	if err != nil {
		return err
	}
	v.urls = own
	for _, u := range peers {
		cluster, members, err := s.Others.Inquire(u)
		if err == nil && cluster != v.cluster && s.known && v.Disk == identity.Damaged {
			err = fmt.Errorf("it belongs to cluster %x, and this member to %x", cluster, v.cluster)
		}
		if err != nil {
			v.silence = errors.Join(v.silence, fmt.Errorf("%s: %w", u, err))
			continue
		}
		v.lists = append(v.lists, memberList{url: u, cluster: cluster, members: members})
		v.Answered = true
	}
	if v.Disk == identity.Empty && !s.known {
		removed = slices.Concat(removed, v.movedAway())
	}
	for _, list := range v.lists {
		for _, m := range list.members {
			listing := identity.Unstarted
			if len(m.GetClientURLs()) > 0 {
				listing = identity.Started
			}
			switch id := port.MemberID(m.GetID()); {
			case slices.Contains(removed, id):
			case id == v.own && list.cluster == v.cluster:
				v.Own = max(v.Own, listing)
			case reachedAt(m, own) && listing > v.Other:
				v.Other = listing
				v.other = m
				v.by = list
			}
		}
	}
	v.Claimed = (s.known || v.Lost) && v.by.cluster == v.cluster && !slices.Contains(removed, v.own)
	// If lists disagree, one is outdated, and only a request tells which. Each gets its turn.
	if v.Disk == identity.Empty && v.Other == identity.Started && s.round > 0 &&
		v.by.url == v.lists[0].url {
		v.Own = identity.Unlisted
	}
	switch {
	case v.Own != identity.Unlisted:
		v.Other = identity.Unlisted
	case !s.known && v.Other == identity.Started:
		// Nothing on the disk names a member, or it names one that was replaced long ago.
		v.own = port.MemberID(v.other.GetID())
		v.cluster = v.by.cluster
		v.Own = identity.Started
	}
	return nil
}

// movedAway returns the members that a peer lists elsewhere, while it lists a new member at this
// address. A lagging peer may still list one of them here, but its data is intact.
func (v *survey) movedAway() (ids []port.MemberID) {
	awaited := func(m *pb.Member) bool { return reachedAt(m, v.urls) && len(m.GetClientURLs()) == 0 }
	for _, list := range v.lists {
		if !slices.ContainsFunc(list.members, awaited) {
			continue
		}
		for _, m := range list.members {
			if !reachedAt(m, v.urls) {
				ids = append(ids, port.MemberID(m.GetID()))
			}
		}
	}
	return ids
}

// askToBeReplaced asks the peers that have answered, until one replaces a member. It returns the
// new member, or else why each has refused. An error ends the start.
func (s *Start) askToBeReplaced(v *survey, old port.MemberID) (who *Identity, refusals, err error) {
	remains, err := s.remains(v)
	if err != nil {
		return nil, nil, err
	}
	wish := Wish{
		URLs:     v.urls,
		Recorded: true,
		HasData:  remains.HasData,
		History:  uint64(remains.History),
	}
	votes := false
	for _, list := range v.lists {
		for _, m := range list.members {
			if m.GetID() != uint64(old) {
				continue
			}
			votes = votes || !m.GetIsLearner()
			if advertised := sorted(s.AdvertisePeerURLs); reachedAt(m, advertised) {
				wish.URLs = advertised // it has moved, and --initial-cluster is out of date
			}
		}
	}
	for _, list := range v.lists {
		if list.cluster != v.cluster {
			continue
		}
		who, refusal, err := s.askOne(list, old, wish, votes)
		if who != nil || err != nil {
			return who, nil, err
		}
		refusals = errors.Join(refusals, fmt.Errorf("%s: %w", list.url, refusal))
	}
	return nil, refusals, nil
}

// remains says which history's entries the data directory may hold.
func (s *Start) remains(v *survey) (identity.Remains, error) {
	if v.Disk == identity.Empty {
		return identity.Remains{}, nil
	}
	snapshots := s.Machine.Disk(s.Dir.SnapshotPath())
	found, err := lineage.Read(s.Machine.Disk(s.Dir.LogPath()), snapshots)
	if errors.Is(v.damage, lineage.ErrMissing) {
		err = lineage.ErrMissing
	}
	if err != nil {
		return identity.Remains{}, fmt.Errorf("--repair-from-peers cannot tell whether the "+
			"cluster has this member's writes: %w. If it has, move the data directory away, and "+
			"start again"+seeReplace, err)
	}
	if found.Exists {
		return identity.Remains{HasData: found.Final, History: found.Genesis.History()}, nil
	}
	// The directory is from before format 13, or its first start was interrupted.
	reach, _ := wal.ReadReach(snapshots)
	return identity.Remains{HasData: reach == nil || reach.Last > 0}, nil
}

// askOne asks one peer. refusal is why the next one is to be asked; err ends the start.
func (s *Start) askOne(
	peer memberList, old port.MemberID, wish Wish, votes bool,
) (who *Identity, refusal, err error) {
	note, err := s.readRepair()
	if err != nil {
		return nil, nil, err
	}
	var answer string
	if note == nil || note.old != old {
		answer, refusal = s.Others.AskToBeReplaced(peer.url, peer.cluster, old, wish)
	}
	if note != nil && note.old == old || refusal == nil && needsLegacyRepair(answer, wish) {
		request := &repair{cluster: peer.cluster, old: old, votes: votes, urls: wish.URLs}
		answer, refusal, err = s.askLegacy(peer.url, request, note)
		wish.URLs = request.urls
	}
	switch {
	case refusal != nil || err != nil:
		return nil, refusal, err
	case answer == call.ErrRemovedBefore.Error():
		return nil, nil, call.ErrRemovedBefore
	case answer == call.ErrOtherHistory.Error():
		return nil, nil, fmt.Errorf("--repair-from-peers does not replace this member, as its data "+
			"may be the last copy: %w (%s). See "+
			"docs/disaster-recovery.md#members-have-different-histories",
			call.ErrOtherHistory, peer.url)
	case answer != "":
		return nil, errors.New(answer), nil
	}
	members, refusal := s.membersAt(peer.url, peer.cluster)
	members = slices.DeleteFunc(members, func(m *pb.Member) bool { return m.GetID() == uint64(old) })
	i := slices.IndexFunc(members, func(m *pb.Member) bool { return reachedAt(m, wish.URLs) })
	if i < 0 {
		return nil, cmp.Or(refusal, errors.New("the peer does not list the new member yet")), nil
	}
	return new(joining(peer.cluster, members[i], members)), nil, nil
}

// reopen is told why the data directory can't be opened. So it is where the directory of the log is
// gone, as when its disk is not mounted. With --repair-from-peers that one counts as lost, if other
// members know this one.
func (s *Start) reopen(err error) error {
	if s.WALDir == "" || s.Machine.Exists(s.WALDir) {
		return err
	}
	if !s.RepairFromPeers {
		if s.othersNamed() {
			err = fmt.Errorf("%w. If it is lost and the cluster is running, start with "+
				"--repair-from-peers%s"+seeReplace, err, s.command())
		}
		return err
	}
	var v survey
	if s.surveyPeers(&v, nil) != nil || v.Own != identity.Started {
		return fmt.Errorf("%w; --repair-from-peers does not help: no reachable peer knows this "+
			"member", err)
	}
	if err := s.Machine.MakeDir(s.WALDir); err != nil {
		return err
	}
	return s.open()
}

// beginAnew makes the data directory that of the new member. What is left of the old data is kept in it.
func (s *Start) beginAnew(who *Identity, old port.MemberID) error {
	fresh, err := s.Dir.Fresh(false)
	if err != nil {
		return err
	}
	if err := WriteIdentity(s.Machine, fresh.Notes, *who); err != nil {
		return err
	}
	if s.Machine.Exists(s.notePath(offline.CorruptName)) { // one that is cut short would be about anybody
		text := fmt.Sprintf(corruptText, uint64(old))
		if err := datadir.WriteNote(s.Machine, filepath.Join(fresh.Notes, offline.CorruptName), text); err != nil {
			return err
		}
	}
	kept, err := s.Dir.Exchange(fmt.Sprintf("damaged-%x", uint64(old)))
	if err != nil {
		return err
	}
	s.Logger.Log(port.Info, "this member was replaced under a new ID and replicates from its "+
		"peers; the remaining old data is kept",
		"local-member-id", who.Self, "old-member-id", old, "kept-in", kept)
	s.known = true
	s.replaced = old
	if err := s.CloseDir(); err != nil {
		return err
	}
	return s.open()
}

// peersToAsk are the peer URLs of the other members, as --initial-cluster has them, and this member's own.
func (s *Start) peersToAsk() (others, own []string, err error) {
	byName, names, err := s.namedCluster()
	if err != nil {
		return nil, nil, fmt.Errorf("--repair-from-peers needs --initial-cluster to find the "+
			"peers: %w", err)
	}
	for _, name := range names {
		if name != s.Name {
			others = append(others, byName[name]...)
		}
	}
	if len(others) == 0 {
		return nil, nil, fmt.Errorf("--repair-from-peers: --initial-cluster=%s names no other "+
			"member that has the data. List the other members there, if there are any", s.InitialCluster)
	}
	first := s.round % len(others)
	return slices.Concat(others[first:], others[:first]), byName[s.Name], s.Others.Prepare()
}

// reachedAt says whether a member's peer URLs are these; urls are sorted.
func reachedAt(m *pb.Member, urls []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(m.GetPeerURLs())), urls)
}

// lived says whether a member with these peer URLs was started; urls are sorted.
func lived(m *pb.Member, urls []string) bool {
	return reachedAt(m, urls) && len(m.GetClientURLs()) > 0
}

// membersAt asks a member of a cluster who the members are.
func (s *Start) membersAt(url string, cluster uint64) ([]*pb.Member, error) {
	its, members, err := s.Others.Inquire(url)
	if err == nil && its != cluster {
		return nil, fmt.Errorf("it belongs to cluster %x, and this member to %x", its, cluster)
	}
	return members, err
}

// waitForPeers waits before the next round of questions, and says ever more seldom why.
func (s *Start) waitForPeers(round int, why error) error {
	if round&(round-1) == 0 {
		s.Logger.Log(port.Warn, "waiting for the other members to replace this one; this "+
			"requires quorum", "error", why)
	}
	return s.Others.Wait(Pause)
}

// Finish is called when the member has joined, and ends its repair. votes reports whether the
// member has a vote, and may wait for that.
func (s *Start) Finish(self port.MemberID, votes func() bool) error {
	old, finished, err := s.finishLegacyRepair(self, votes)
	old = cmp.Or(old, s.replaced)
	if finished && old != 0 && old != self {
		s.Logger.Log(port.Info, "this member is repaired", "local-member-id", self,
			"old-member-id", old)
	}
	return err
}
