package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// Before format 13 a cluster removes the old member and adds a learner in two steps, and remembers
// no repair. So the member keeps the note REPAIR while the outcome of its request is unknown, and
// until the learner has been promoted.

const (
	repairName = "REPAIR"
	repairText = "cluster %x\nreplaces %x\nvotes %t\n"
	repairURLs = "peer-urls "
)

// repair is the content of the note.
type repair struct {
	cluster uint64
	old     port.MemberID
	votes   bool     // the old member had a vote
	urls    []string // of the new member; nil: those of --initial-cluster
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

// checkLegacyRepair refuses to start without the flag in the middle of such a repair.
func (s *Start) checkLegacyRepair() error {
	if s.RepairFromPeers || !s.cutOffBesideOldLog() {
		return nil
	}
	return fmt.Errorf("the repair of this member is not finished (%s), and only its old "+
		"WAL is left (%s). If the files it last ran with are elsewhere, and `detcdctl member "+
		"list` still shows the ID that it replaces, put them in place; otherwise start with "+
		"--repair-from-peers%s"+seeReplace,
		s.notePath(repairName), s.Dir.LogPath(), s.command())
}

// needsLegacyRepair reports whether a peer's answer to a wish means that its format is too old. The
// data of a newer history is never given up for such a cluster.
func needsLegacyRepair(answer string, w Wish) bool {
	tooOld := answer == call.ErrNoRepairRecords.Error() || answer == oldMalformedWish
	return tooOld && w.History == 0
}

// oldMalformedWish is how a build before format 13 answers a wish with Recorded.
const oldMalformedWish = "the question can't be read; is that member's build another one?"

// askLegacy asks a peer for the repair r. note is the present note, or nil. The note stays only if
// the old member may have been removed for this repair: otherwise a member that the operator has
// removed could come back.
func (s *Start) askLegacy(url string, r, note *repair) (answer string, refusal, err error) {
	again := note != nil && note.old == r.old
	if note != nil {
		r.votes = r.votes || note.votes // it may have been damaged before it had its vote back
	}
	if again && note.urls != nil {
		r.urls = note.urls
	}
	if err := s.WriteNote(repairName, r.text()); err != nil {
		return "", nil, err
	}
	answer, refusal = s.Others.AskToBeReplaced(url, r.cluster, r.old, Wish{Again: again, URLs: r.urls})
	untouched := answer == call.ErrRemovedBefore.Error() ||
		!again && strings.HasSuffix(answer, call.ErrUntouched.Error())
	switch {
	case refusal != nil || !untouched:
	case note != nil && !again:
		err = s.WriteNote(repairName, note.text())
	default:
		err = s.Machine.Remove(s.notePath(repairName))
	}
	return answer, refusal, err
}

// finishLegacyRepair removes the note, once the member has the vote of the one that it replaces. It
// returns that one, or 0 without a note.
func (s *Start) finishLegacyRepair(
	self port.MemberID, votes func() bool,
) (old port.MemberID, finished bool, err error) {
	r, err := s.readRepair()
	if r == nil {
		return 0, err == nil, err
	}
	if r.votes && r.old != self && !votes() {
		return r.old, false, nil
	}
	if err := s.Machine.Remove(s.notePath(repairName)); err != nil {
		return r.old, false, fmt.Errorf("failed to remove this member's repair marker: %w", err)
	}
	return r.old, true, nil
}
