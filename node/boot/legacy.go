package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
)

// Before data format 13 a cluster removes the old member and adds a learner in two steps, and
// records no repair. So the member keeps the file REPAIR while the outcome of its request is
// unknown, and until the learner has been promoted.

const (
	repairName = "REPAIR"
	repairText = "cluster %x\nreplaces %x\nvotes %t\n"
	repairURLs = "peer-urls "
)

// repairRecord is the content of REPAIR.
type repairRecord struct {
	cluster  uint64
	old      port.MemberID
	wasVoter bool     // the old member's role
	urls     []string // of the new member; nil: those of --initial-cluster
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
	if _, urls, found := strings.Cut(text, repairURLs); found {
		r.urls = strings.Split(strings.TrimSpace(urls), ",")
	}
	if _, err := fmt.Sscanf(text, repairText, &r.cluster, &r.old, &r.wasVoter); err != nil || readErr != nil {
		return nil, fmt.Errorf("%s is corrupt: %q; remove it, and start with --repair-from-peers"+seeReplace, s.metadataPath(repairName), text)
	}
	return r, nil
}

func (r *repairRecord) text() string {
	text := fmt.Sprintf(repairText, r.cluster, uint64(r.old), r.wasVoter)
	if r.urls != nil {
		text += repairURLs + strings.Join(r.urls, ",") + "\n"
	}
	return text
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

// needsLegacyRepair reports whether a peer's response means that its data format is too old. Data
// with a history id is newer than such a cluster, and is never discarded for it.
func needsLegacyRepair(resp string, w ReplacementRequest) bool {
	tooOld := resp == call.ErrNoRepairRecords.Error() || resp == legacyMalformedResponse
	return tooOld && w.History == 0
}

// legacyMalformedResponse is how a build before data format 13 responds to a Wish with Recorded.
const legacyMalformedResponse = "the question can't be read; is that member's build another one?"

// requestLegacyRepair requests the repair r from a peer. stored is the content of REPAIR, or nil.
// The file stays only if the old member may have been removed for this repair. Otherwise a member
// that the operator has removed could come back.
func (s *Start) requestLegacyRepair(url string, r, stored *repairRecord) (resp string, refusal, err error) {
	isRetry := stored != nil && stored.old == r.old
	if stored != nil {
		// The old member may be a replacement that was damaged before its promotion.
		r.wasVoter = r.wasVoter || stored.wasVoter
	}
	if isRetry && stored.urls != nil {
		r.urls = stored.urls
	}
	if err := s.WriteNote(repairName, r.text()); err != nil {
		return "", nil, err
	}
	resp, refusal = s.Peers.RequestReplacement(url, r.cluster, r.old, ReplacementRequest{Retry: isRetry, URLs: r.urls})
	noEffect := resp == call.ErrRemovedBefore.Error() ||
		!isRetry && strings.HasSuffix(resp, call.ErrNoMemberRemoved.Error())
	switch {
	case refusal != nil || !noEffect:
	case stored != nil && !isRetry:
		err = s.WriteNote(repairName, stored.text())
	default:
		err = s.FileSystem.Remove(s.metadataPath(repairName))
	}
	return resp, refusal, err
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
