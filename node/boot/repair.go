package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// How a member whose data is damaged or lost comes back (--repair-from-peers). It can't go on under its old id, as it does not know any more what it has promised under that id. So:
//
//  1. It notes whom it replaces (the file REPAIR), and asks another member to remove the old id, and to add a new member in its place, as a learner.
//  2. It learns the new id from the others.
//  3. The old data is moved aside. The directory belongs to the new member now, which has an empty log, and joins as any new member does.
//  4. Once it has caught up, it asks for its promotion, if the old one had a vote. Then the note goes.
//
// After a crash it begins with the first step again; each step finds what is done already. node/members.md, "A member that is repaired", says why this is safe.

const (
	repairName = "REPAIR"
	repairText = "cluster %x\nreplaces %x\nvotes %t\n"
)

// repair is what the file says.
type repair struct {
	cluster uint64
	old     port.MemberID
	votes   bool // the old member had a vote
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
	r := &repair{}
	if _, err := fmt.Sscanf(text, repairText, &r.cluster, &r.old, &r.votes); err != nil || damage != nil {
		return nil, fmt.Errorf("%s is not what was written there: %q; remove it, and start with --repair-from-peers", s.notePath(repairName), text)
	}
	return r, nil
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

// repair has this member replaced by a new one, if it has to be: damage says why the start before this one has failed, or the data is gone. It returns the new member; nil: there is
// nothing to repair.
func (s *Start) repair(self port.MemberID, cluster uint64, damage error) (*Identity, error) {
	if !s.RepairFromPeers || damage == nil && hasBegun(s.Machine.Disk(s.Dir.LogPath())) {
		return nil, nil
	}
	r, again, err := s.whomToReplace(self, cluster, damage)
	if err != nil && damage != nil {
		err = fmt.Errorf("%w; --repair-from-peers does not help: %w", damage, err)
	}
	if r == nil || err != nil {
		return nil, err
	}
	about := []any{"old-member-id", r.old}
	if damage != nil {
		about = append(about, "error", damage)
	}
	s.Logger.Log(port.Warn, "the data of this member is damaged or lost; its cluster is asked to put a new member in its place", about...)
	if !again {
		if err := s.WriteNote(repairName, fmt.Sprintf(repairText, r.cluster, uint64(r.old), r.votes)); err != nil {
			return nil, err
		}
	}
	if err := s.askToBeReplaced(r, again); err != nil {
		return nil, err
	}
	who, err := s.findSuccessor(r.old)
	if err != nil {
		return nil, err
	}
	return &who, s.beginAnew(&who, r)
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
			err = fmt.Errorf("%w. If it is lost, and the cluster runs, start with --repair-from-peers%s", err, s.command())
		}
		return err
	}
	if s.lost(0) == nil {
		return fmt.Errorf("%w; --repair-from-peers does not help: no other member answers that knows this one", err)
	}
	if err := s.Machine.MakeDir(s.WALDir); err != nil {
		return err
	}
	return s.open()
}

// whomToReplace finds out whom the new member replaces, and whether that was asked for before. Nil: nobody.
func (s *Start) whomToReplace(self port.MemberID, cluster uint64, damage error) (r *repair, again bool, err error) {
	before, err := s.readRepair()
	switch {
	case err != nil:
		return nil, false, err
	case before != nil && (before.old == self || !s.known):
		return before, true, nil
	case !s.known || damage == nil: // nobody has written down who it is, or a start did that was refused: then it is what the flags say
		if r = s.lost(self); r == nil && before != nil {
			return before, true, nil // the others have done their part, and this member was cut off before it had done its own
		}
	default:
		r, err = s.aboutOld(self, cluster)
	}
	if r != nil && before != nil {
		r.votes = r.votes || before.votes // it was damaged again before it had its vote back
	}
	return r, false, err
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
	kept, err := s.Dir.Exchange(fmt.Sprintf("damaged-%x", uint64(r.old)))
	if err != nil {
		return err
	}
	s.Logger.Log(port.Info, "this member is a new one now, and gets its data from the others; what was left of the old data is kept",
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
		return nil, nil, fmt.Errorf("--repair-from-peers needs --initial-cluster, to know whom to ask: %w", err)
	}
	for _, name := range names {
		if name != s.Name {
			others = append(others, byName[name]...)
		}
	}
	if len(others) == 0 {
		return nil, nil, fmt.Errorf("--repair-from-peers: --initial-cluster=%s names no other member that has the data", s.InitialCluster)
	}
	return others, byName[s.Name], s.Others.Prepare()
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
			its, members, err := s.Others.Inquire(u)
			if err == nil && its != cluster {
				err = fmt.Errorf("it belongs to cluster %x, and this member to %x", its, cluster)
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", u, err))
				continue
			}
			for _, m := range members {
				if m.GetID() == uint64(self) {
					return &repair{cluster: cluster, old: self, votes: !m.GetIsLearner()}, nil
				}
			}
			gone = fmt.Errorf("%w: %s does not know member %x. To have it there again, add it as a new one (`detcdctl member add`), and start it with an empty data directory",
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
// start has found it out.
func (s *Start) lost(self port.MemberID) *repair {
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
			if lived(m, own) || m.GetID() == uint64(self) && len(m.GetClientURLs()) > 0 {
				return &repair{cluster: cluster, old: port.MemberID(m.GetID()), votes: !m.GetIsLearner()}
			}
		}
	}
	return nil
}

// reachedAt says whether a member's peer URLs are these; urls are sorted.
func reachedAt(m *pb.Member, urls []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(m.GetPeerURLs())), urls)
}

// lived says whether a member with these peer URLs was started; urls are sorted.
func lived(m *pb.Member, urls []string) bool {
	return reachedAt(m, urls) && len(m.GetClientURLs()) > 0
}

// askToBeReplaced asks the other members in turn, until one has done it.
func (s *Start) askToBeReplaced(r *repair, again bool) error {
	urls, own, err := s.peersToAsk()
	if err != nil {
		return err
	}
	for round := 1; ; round++ {
		var errs []error
		for _, u := range urls {
			answer, err := s.Others.AskToBeReplaced(u, r.cluster, r.old, Wish{again, own})
			switch {
			case err == nil && answer == "":
				return nil
			case err == nil && answer == call.ErrRemovedBefore.Error():
				return fmt.Errorf("%s: %w", u, call.ErrRemovedBefore)
			case err == nil:
				err = errors.New(answer)
			}
			errs = append(errs, fmt.Errorf("%s: %w", u, err))
			again = true // the outcome may be unknown
		}
		if err := s.waitForPeers(round, errors.Join(errs...)); err != nil {
			return err
		}
	}
}

// findSuccessor learns from the other members who is at this one's place now. Those that lag still name the old member there. What --initial-cluster says of the others may be out of date.
func (s *Start) findSuccessor(old port.MemberID) (who Identity, err error) {
	urls, own, err := s.peersToAsk()
	if err != nil {
		return who, err
	}
	for round := 1; ; round++ {
		var errs []error
		for _, u := range urls {
			cluster, members, err := s.Others.Inquire(u)
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", u, err))
				continue
			}
			members = slices.DeleteFunc(members, func(m *pb.Member) bool { return m.GetID() == uint64(old) })
			for _, m := range members {
				if reachedAt(m, own) {
					return joining(cluster, m, members), nil
				}
			}
			errs = append(errs, fmt.Errorf("%s does not know of the new member yet", u))
		}
		if err := s.waitForPeers(round, errors.Join(errs...)); err != nil {
			return who, err
		}
	}
}

// waitForPeers waits before the next round of questions, and says ever more seldom why.
func (s *Start) waitForPeers(round int, why error) error {
	if round&(round-1) == 0 {
		s.Logger.Log(port.Warn, "waiting for the other members to replace this one; this takes a majority of the cluster", "error", why)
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
		return w, errors.New("the question can't be read; is that member's build another one?")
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
		return fmt.Errorf("the note about this member's repair can't be removed: %w", err)
	}
	if r.old != self { // else the old data was put back in order
		s.Logger.Log(port.Info, "this member is repaired", "local-member-id", self, "old-member-id", r.old, "votes", r.votes)
	}
	return nil
}
