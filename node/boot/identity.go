package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// The flags say who a member is only when it starts for the first time, as with etcd. Later its
// data says so: the note IDENTITY, and the log, which refuses to be opened by another member.
const (
	// IdentityName is the note that says whose a data directory is.
	IdentityName = "IDENTITY"
	identityText = "cluster %x\nmember %x\n"
	// joinsText is a line for each member that this one was told of as it joined. It may be started again before its own state says who the others are.
	joinsText = "joins %x %s\n"
)

// text is what IDENTITY says.
func (who *Identity) text() string {
	text := fmt.Sprintf(identityText, who.Cluster, uint64(who.Self))
	for _, p := range who.Joins {
		text += fmt.Sprintf(joinsText, uint64(p.ID), strings.Join(p.PeerURLs, ","))
	}
	return text
}

// OfLog is how the log says whose it is.
func (who *Identity) OfLog() wal.Identity {
	return wal.Identity{Cluster: who.Cluster, Member: uint64(who.Self)}
}

// readIdentity returns which member the data directory belongs to. ok is false if nothing says so.
func (s *Start) readIdentity() (who Identity, ok bool, err error) {
	who, ok, err = IdentityIn(s.Machine, s.Dir.Path())
	if ok && s.Dir.Beside() {
		// Somebody may have moved another member/ here, which knows nothing of this note.
		if its, found := s.identityOfData(); found && (its.Self != who.Self || its.Cluster != who.Cluster) {
			return Identity{}, false, nil
		}
	}
	return who, ok, err
}

// identityOfData returns whose data is in member/, as its IDENTITY may be lost. ok is false if
// there is none.
func (s *Start) identityOfData() (who Identity, ok bool) {
	if !s.Dir.Began() {
		return who, false
	}
	var id wal.Identity
	if reach, err := wal.ReadReach(s.Machine.Disk(s.Dir.SnapshotPath())); err == nil && reach != nil {
		if reach.Last == 0 {
			return who, false // its first start was cut off, and begins again
		}
		id = reach.Identity
	} else if log := s.Machine.Disk(s.Dir.LogPath()); s.Dir.LogInside() && hasBegun(log) {
		id, _, _, _ = wal.Whose(log) // what is wrong with the log is found as it is opened
	}
	return Identity{Self: port.MemberID(id.Member), Cluster: id.Cluster}, id.Member != 0 && id.Cluster != 0
}

// IdentityIn reads the IDENTITY of a data directory.
func IdentityIn(m Machine, dataDir string) (who Identity, ok bool, err error) {
	dir := datadir.FindNotes(m, dataDir)
	path := filepath.Join(dir, IdentityName)
	text, damage := datadir.ReadNote(m, path)
	if errors.Is(damage, fs.ErrNotExist) {
		return who, false, nil
	}
	if damage != nil && !errors.Is(damage, datadir.ErrNote) {
		return who, false, damage
	}
	_, err = fmt.Sscanf(text, identityText, &who.Cluster, &who.Self)
	for line := range strings.Lines(text) {
		var one node.Peer
		var urls string
		if _, err := fmt.Sscanf(line, joinsText, &one.ID, &urls); err == nil {
			one.PeerURLs = strings.Split(urls, ",")
			who.Joins = append(who.Joins, one)
		}
	}
	earlier := dir == dataDir && who.text() == text // earlier builds wrote no checksum
	if err != nil || who.Self == 0 || who.Cluster == 0 || damage != nil && !earlier {
		return who, false, fmt.Errorf("%s is corrupt or truncated: %q; remove it: the WAL also "+
			"records this member's identity", path, text)
	}
	return who, true, nil
}

// WriteIdentity writes IDENTITY into a directory of notes. It is called once the log is open, as
// the log knows whose it is: if this file was lost, the flags may be wrong. If a first start ends
// before that, the next start makes everything again in the same way.
func WriteIdentity(m Machine, notes string, who Identity) error {
	return datadir.WriteNote(m, filepath.Join(notes, IdentityName), who.text())
}
