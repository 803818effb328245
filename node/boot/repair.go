package boot

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// How a member whose data is damaged or lost comes back (--repair-from-peers). It can't go on under its old id, as it does not know any more what it has promised under that id. So:
//
//  1. It notes whom it replaces (the file REPAIR), and asks another member to remove the old id, and to add a new member in its place, as a learner.
//  2. It learns the new id from that member.
//  3. The old data is moved aside. The directory belongs to the new member now, which has an empty log, and joins as any new member does.
//  4. Once it has caught up, it asks for its promotion, if the old one had a vote. Then the note goes.
//
// After a crash it begins with the first step again; each step finds what is done already. node/members.md, "A member that is repaired", says why this is safe.

const (
	repairName = "REPAIR"
	repairText = "cluster %x\nreplaces %x\nvotes %t\n"
	repairURLs = "peer-urls "
)

// repair is what the file says.
type repair struct {
	cluster uint64
	old     port.MemberID
	votes   bool     // the old member had a vote
	urls    []string // of the new member; nil: those of --initial-cluster

	asked  bool    // the note is there, and somebody may have done what it says
	before *repair // of the old member itself, which is not finished; nil: none
}

// readRepair returns nil where no repair is under way.
func (s *Start) readRepair() (*repair, error) {
	text, damage := s.ReadNote(repairName)
	err := damage
	if errors.Is(damage, datadir.ErrNote) {
		err = nil // what is wrong with it is said below
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	r := &repair{asked: true}
	if _, urls, there := strings.Cut(text, repairURLs); there {
		r.urls = strings.Split(strings.TrimSpace(urls), ",")
	}
	if _, err := fmt.Sscanf(text, repairText, &r.cluster, &r.old, &r.votes); err != nil || damage != nil {
		return nil, fmt.Errorf("%s is corrupt: %q; remove it, and start with --repair-from-peers"+seeReplace, s.notePath(repairName), text)
	}
	return r, nil
}

func (r *repair) text() string {
	text := fmt.Sprintf(repairText, r.cluster, uint64(r.old), r.votes)
	if r.urls != nil {
		text += repairURLs + strings.Join(r.urls, ",") + "\n"
	}
	return text
}

// retract takes a repair's note back.
func (s *Start) retract(r *repair) error {
	if r.asked = false; r.before != nil {
		return s.WriteNote(repairName, r.before.text())
	}
	return s.Machine.Remove(s.notePath(repairName))
}

// repairOf is the repair of a member as the cluster has it. Where it has moved, as its advertised
// URLs confirm, --initial-cluster is out of date.
func (s *Start) repairOf(cluster uint64, m *pb.Member) *repair {
	r := &repair{cluster: cluster, old: port.MemberID(m.GetID()), votes: !m.GetIsLearner()}
	if urls := sorted(s.AdvertisePeerURLs); reachedAt(m, urls) {
		r.urls = urls
	}
	return r
}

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

// cutOffBesideOldLog says that a repair has begun, and only the old member's log is left: one in a
// --wal-dir outlasts a lost data directory. The others may have added the new member by now, and a
// start that took itself for that one would be refused by that log.
func (s *Start) cutOffBesideOldLog() bool {
	if s.known {
		return false
	}
	r, _ := s.readRepair() // Finish tells of a note that can't be read
	if r == nil {
		return false
	}
	id, _, _, err := wal.Whose(s.Machine.Disk(s.Dir.LogPath()))
	return err == nil && id.Member == uint64(r.old)
}

// repair has this member replaced by a new one, if it has to be: damage says why the start before this one has failed, or the data is gone. It returns the new member; nil: there is
// nothing to repair.
func (s *Start) repair(self port.MemberID, cluster uint64, damage error) (*Identity, error) {
	cutOff := s.cutOffBesideOldLog()
	if cutOff && !s.RepairFromPeers {
		return nil, fmt.Errorf("the repair of this member is not finished (%s), and only its old "+
			"WAL is left (%s). If the files it last ran with are elsewhere, and `detcdctl member "+
			"list` still shows the ID that it replaces, put them in place; otherwise start with "+
			"--repair-from-peers%s"+seeReplace,
			s.notePath(repairName), s.Dir.LogPath(), s.command())
	}
	lost := cutOff || damage != nil
	if !s.RepairFromPeers || !lost && hasBegun(s.Machine.Disk(s.Dir.LogPath())) {
		return nil, nil
	}
	// Each round begins anew, and with another member: what one says who lags must not last.
	var r *repair
	for s.round = 0; ; s.round++ {
		now, err := s.whomToReplace(self, cluster, damage)
		if err != nil && damage != nil {
			err = fmt.Errorf("%w; --repair-from-peers does not help: %w", damage, err)
		}
		if r = cmp.Or(now, r); r == nil || err != nil {
			return nil, err
		}
		if r.asked && r.old != self && damage == nil && s.awaited(self, cluster) {
			return nil, nil // it is the new member already, whose URLs may have changed since
		}
		if about := []any{"old-member-id", r.old}; s.round == 0 {
			if damage != nil {
				about = append(about, "error", damage)
			}
			s.Logger.Log(port.Warn, "the data of this member is damaged or lost; asking the "+
				"cluster to replace the member", about...)
			if err := s.recordLoss(r, damage); err != nil {
				return nil, err
			}
		}
		who, refusals, err := s.askToBeReplaced(r)
		if who != nil {
			return who, s.beginAnew(who, r)
		}
		if err == nil {
			err = s.waitForPeers(s.round+1, refusals)
		}
		if err != nil {
			return nil, err
		}
	}
}

// reopen is told why the data directory can't be opened. So it is where the directory of the log is
// gone, as when its disk is not mounted. With --repair-from-peers that one counts as lost, if other
// members know this one.
func (s *Start) reopen(err error) error {
	if !errors.Is(err, datadir.ErrWALPlace) || s.WALDir == "" || s.Machine.Exists(s.WALDir) {
		return err
	}
	if !s.RepairFromPeers {
		if s.othersNamed() {
			err = fmt.Errorf("%w. If it is lost and the cluster is running, start with "+
				"--repair-from-peers%s"+seeReplace, err, s.command())
		}
		return err
	}
	if s.lost(0, 0) == nil {
		return fmt.Errorf("%w; --repair-from-peers does not help: no reachable peer knows this "+
			"member", err)
	}
	if err := s.Machine.MakeDir(s.WALDir); err != nil {
		return err
	}
	return s.open()
}

// whomToReplace finds out whom the new member replaces. Nil: nobody. Without an identity, or with
// one that a refused start has written down, this member is what the flags say.
func (s *Start) whomToReplace(self port.MemberID, cluster uint64, damage error) (r *repair, err error) {
	before, err := s.readRepair()
	switch {
	case err != nil || before != nil && before.old == self && damage != nil:
		return before, err
	case !s.known || damage == nil:
		r = s.lost(self, s.wipedMember(self))
		if r == nil || before != nil && before.old == r.old {
			return before, nil // the others may have done their part, and this member not its own
		}
	default:
		r, err = s.aboutOld(self, cluster)
	}
	if r != nil && before != nil {
		r.votes, r.before = r.votes || before.votes, before // it was damaged before it had its vote back
	}
	return r, err
}

// beginAnew makes the data directory that of the new member. What is left of the old data is kept in it.
func (s *Start) beginAnew(who *Identity, r *repair) error {
	fresh, err := s.Dir.Fresh(false)
	if err != nil {
		return err
	}
	if err := WriteIdentity(s.Machine, fresh.Notes, *who); err != nil {
		return err
	}
	if s.Machine.Exists(s.notePath(offline.CorruptName)) { // one that is cut short would be about anybody
		text := fmt.Sprintf(corruptText, uint64(r.old))
		if err := datadir.WriteNote(s.Machine, filepath.Join(fresh.Notes, offline.CorruptName), text); err != nil {
			return err
		}
	}
	kept, err := s.Dir.Exchange(fmt.Sprintf("damaged-%x", uint64(r.old)))
	if err != nil {
		return err
	}
	s.Logger.Log(port.Info, "this member was replaced under a new ID and replicates from its "+
		"peers; the remaining old data is kept",
		"local-member-id", who.Self, "old-member-id", r.old, "kept-in", kept)
	s.known = true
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
		return nil, nil, fmt.Errorf("--repair-from-peers: --initial-cluster=%s names no other member that has the data", s.InitialCluster)
	}
	first := s.round % len(others)
	return slices.Concat(others[first:], others[:first]), byName[s.Name], s.Others.Prepare()
}

// aboutOld learns from the other members whether this one has a vote. It waits until one answers.
func (s *Start) aboutOld(self port.MemberID, cluster uint64) (*repair, error) {
	urls, _, err := s.peersToAsk()
	if err != nil {
		return nil, err
	}
	for round := 1; ; round++ {
		var errs []error
		var gone error
		for _, u := range urls {
			members, err := s.membersAt(u, cluster)
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", u, err))
				continue
			}
			for _, m := range members {
				if m.GetID() == uint64(self) {
					return s.repairOf(cluster, m), nil
				}
			}
			gone = fmt.Errorf("%w: %s does not know member %x. To rejoin, add it as a new member "+
				"(`detcdctl member add`), and start it with an empty data directory"+seeAdd,
				call.ErrRemovedBefore, u, uint64(self))
		}
		if gone != nil { // all who answer say so
			return nil, gone
		}
		if err := s.waitForPeers(round, errors.Join(errs...)); err != nil {
			return nil, err
		}
	}
}

// lost finds out whether a member without any data has lived: others know one with its peer URLs,
// or its id, that was started. Nil: it has not, or nobody answers. Then it is new as far as one can
// tell, and the start goes on: what is wrong with the flags is found there, too. self is 0 where no
// start has found it out. wiped, unless 0, has lived even if the peers have forgotten that, as
// after a restore.
func (s *Start) lost(self, wiped port.MemberID) *repair {
	urls, own, err := s.peersToAsk()
	if err != nil {
		return nil
	}
	for _, u := range urls {
		cluster, members, err := s.Others.Inquire(u)
		if err != nil {
			continue
		}
		for _, m := range members {
			known := m.GetID() == uint64(self) && len(m.GetClientURLs()) > 0
			if known || lived(m, own) || wiped != 0 && m.GetID() == uint64(wiped) {
				return s.repairOf(cluster, m)
			}
		}
	}
	return nil
}

// awaited says whether others know this member as a learner, and none that it was ever started.
func (s *Start) awaited(self port.MemberID, cluster uint64) (is bool) {
	urls, _, err := s.peersToAsk()
	if err != nil || !s.known {
		return false
	}
	for _, u := range urls {
		members, _ := s.membersAt(u, cluster) // another one may answer
		for _, m := range members {
			if m.GetID() == uint64(self) {
				if is = m.GetIsLearner() && len(m.GetClientURLs()) == 0; !is {
					return false
				}
			}
		}
	}
	return is
}

// reachedAt says whether a member's peer URLs are these; urls are sorted.
func reachedAt(m *pb.Member, urls []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(m.GetPeerURLs())), urls)
}

// lived says whether a member with these peer URLs was started; urls are sorted.
func lived(m *pb.Member, urls []string) bool {
	return reachedAt(m, urls) && len(m.GetClientURLs()) > 0
}

// askToBeReplaced asks each other member once, until one has done it. It returns the new member as
// that one knows it, for others may lag; else why nobody has. An error ends the start.
func (s *Start) askToBeReplaced(r *repair) (who *Identity, refusals, err error) {
	urls, own, err := s.peersToAsk()
	if err != nil {
		return nil, nil, err
	}
	for _, u := range urls {
		members, err := s.membersAt(u, r.cluster) // a wish that is sent in vain would leave doubts
		for _, m := range members {
			if now := s.repairOf(r.cluster, m); now.old == r.old { // whoever has told of it may lag
				if r.votes = r.votes || now.votes; !r.asked && now.urls != nil {
					r.urls = now.urls
				}
			}
		}
		if r.urls != nil {
			own = r.urls
		}
		if err == nil {
			if err = s.WriteNote(repairName, r.text()); err != nil {
				return nil, nil, err
			}
			who, err = s.askOne(u, r, own)
		}
		if who != nil || errors.Is(err, call.ErrRemovedBefore) {
			return who, nil, err
		}
		refusals = errors.Join(refusals, fmt.Errorf("%s: %w", u, err))
	}
	return nil, refusals, nil
}

// askOne asks one member. The note stays only where the old member may have been removed for this
// one: else a member that somebody else has removed would be let in again.
func (s *Start) askOne(url string, r *repair, own []string) (*Identity, error) {
	answer, err := s.Others.AskToBeReplaced(url, r.cluster, r.old, Wish{r.asked, own})
	untouched := !r.asked && strings.HasSuffix(answer, call.ErrUntouched.Error())
	switch r.asked = true; {
	case err != nil:
		return nil, err
	case answer == call.ErrRemovedBefore.Error():
		return nil, errors.Join(call.ErrRemovedBefore, s.retract(r))
	case untouched:
		return nil, errors.Join(errors.New(answer), s.retract(r))
	case answer != "":
		return nil, errors.New(answer)
	}
	members, err := s.membersAt(url, r.cluster)
	members = slices.DeleteFunc(members, func(m *pb.Member) bool { return m.GetID() == uint64(r.old) })
	if i := slices.IndexFunc(members, func(m *pb.Member) bool { return reachedAt(m, own) }); i >= 0 {
		who := joining(r.cluster, members[i], members)
		return &who, nil
	}
	return nil, cmp.Or(err, errors.New("the peer does not list the new member yet"))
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

// Wish is what a member says that asks to be replaced: whether it has asked before, and where the new member will be reached. As text: a word a line.
type Wish struct {
	Again bool
	URLs  []string
}

// Encode writes it down.
func (w Wish) Encode() []byte {
	first := "first"
	if w.Again {
		first = "again"
	}
	return []byte(strings.Join(append([]string{first}, w.URLs...), "\n"))
}

// DecodeWish reads it.
func DecodeWish(card []byte) (w Wish, err error) {
	words := strings.Fields(string(card))
	if len(words) < 2 || words[0] != "first" && words[0] != "again" {
		return w, errors.New("malformed replacement request; check that both members run the " +
			"same version")
	}
	return Wish{Again: words[0] == "again", URLs: words[1:]}, nil
}

// Finish is called when the member has joined, and removes the note of its repair. A member that
// has taken the place of a voter asks for its vote by itself, and the note stays until it has it.
// votes says whether it has, and may wait for that.
func (s *Start) Finish(self port.MemberID, votes func() bool) error {
	r, err := s.readRepair()
	if r == nil || err != nil {
		return err
	}
	if r.votes && r.old != self && !votes() {
		return nil
	}
	if err := s.Machine.Remove(s.notePath(repairName)); err != nil {
		return fmt.Errorf("failed to remove this member's repair marker: %w", err)
	}
	if r.old != self { // else the old data was put back in order
		s.Logger.Log(port.Info, "this member is repaired", "local-member-id", self, "old-member-id", r.old, "votes", r.votes)
	}
	return nil
}
