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
func (ident *Identity) text() string {
	text := fmt.Sprintf(identityText, ident.Cluster, uint64(ident.Self))
	for _, p := range ident.Joins {
		text += fmt.Sprintf(joinsText, uint64(p.ID), strings.Join(p.PeerURLs, ","))
	}
	return text
}

// OfLog is how the log says whose it is.
func (ident *Identity) OfLog() wal.Identity {
	return wal.Identity{Cluster: ident.Cluster, Member: uint64(ident.Self)}
}

// readIdentity returns which member the data directory belongs to. ok is false if nothing says so.
func (s *Start) readIdentity() (ident Identity, ok bool, err error) {
	ident, ok, err = IdentityIn(s.Machine, s.Dir.Path())
	if ok && s.Dir.Beside() {
		// Somebody may have moved another member/ here, which knows nothing of this note.
		if actual, found := s.identityFromWAL(); found && (actual.Self != ident.Self || actual.Cluster != ident.Cluster) {
			return Identity{}, false, nil
		}
	}
	return ident, ok, err
}

// identityFromWAL returns whose data is in member/, as its IDENTITY may be lost. ok is false if
// there is none.
func (s *Start) identityFromWAL() (ident Identity, ok bool) {
	if !s.Dir.Began() {
		return ident, false
	}
	var id wal.Identity
	if watermark, err := wal.ReadReach(s.Machine.Disk(s.Dir.SnapshotPath())); err == nil && watermark != nil {
		if watermark.Last == 0 {
			return ident, false // its first start was cut off, and begins again
		}
		id = watermark.Identity
	} else if log := s.Machine.Disk(s.Dir.LogPath()); s.Dir.LogInside() && walHasData(log) {
		id, _, _, _ = wal.Whose(log) // what is wrong with the log is found as it is opened
	}
	return Identity{Self: port.MemberID(id.Member), Cluster: id.Cluster}, id.Member != 0 && id.Cluster != 0
}

// IdentityIn reads the IDENTITY of a data directory.
func IdentityIn(m Machine, dataDir string) (ident Identity, ok bool, err error) {
	dir := datadir.FindNotes(m, dataDir)
	path := filepath.Join(dir, IdentityName)
	text, readErr := datadir.ReadNote(m, path)
	if errors.Is(readErr, fs.ErrNotExist) {
		return ident, false, nil
	}
	if readErr != nil && !errors.Is(readErr, datadir.ErrNote) {
		return ident, false, readErr
	}
	_, err = fmt.Sscanf(text, identityText, &ident.Cluster, &ident.Self)
	for line := range strings.Lines(text) {
		var peer node.Peer
		var urls string
		if _, err := fmt.Sscanf(line, joinsText, &peer.ID, &urls); err == nil {
			peer.PeerURLs = strings.Split(urls, ",")
			ident.Joins = append(ident.Joins, peer)
		}
	}
	legacy := dir == dataDir && ident.text() == text // earlier builds wrote no checksum
	if err != nil || ident.Self == 0 || ident.Cluster == 0 || readErr != nil && !legacy {
		return ident, false, fmt.Errorf("%s is corrupt or truncated: %q; remove it: the WAL also "+
			"records this member's identity", path, text)
	}
	return ident, true, nil
}

// WriteIdentity writes IDENTITY into a directory of notes. It is called once the log is open, as
// the log knows whose it is: if this file was lost, the flags may be wrong. If a first start ends
// before that, the next start makes everything again in the same way.
func WriteIdentity(m Machine, metadataDir string, ident Identity) error {
	return datadir.WriteNote(m, filepath.Join(metadataDir, IdentityName), ident.text())
}
