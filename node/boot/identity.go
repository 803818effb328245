package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
)

// As with etcd, the flags determine a member's identity only at its first start. Later it comes
// from the file IDENTITY, and from the WAL, which no other member can open.
const (
	// IdentityName is the metadata file that names a data directory's member.
	IdentityName = "IDENTITY"
	identityText = "cluster %x\nmember %x\n"
	// joinsText is a line for each peer known at the time of joining. The member may restart before
	// its own state lists the peers.
	joinsText = "joins %x %s\n"
)

// text returns the content of IDENTITY.
func (ident *Identity) text() string {
	text := fmt.Sprintf(identityText, ident.Cluster, uint64(ident.Self))
	for _, p := range ident.Joins {
		text += fmt.Sprintf(joinsText, uint64(p.ID), strings.Join(p.PeerURLs, ","))
	}
	return text
}

// OfLog returns the identity as the WAL records it.
func (ident *Identity) OfLog() wal.Identity {
	return wal.Identity{Cluster: ident.Cluster, Member: uint64(ident.Self)}
}

// readIdentity returns the member that owns the data directory. ok is false if it is unknown.
func (s *Start) readIdentity() (ident Identity, ok bool, err error) {
	ident, ok, err = ReadIdentity(s.FileSystem, s.Dir.Path())
	if ok && s.Dir.HasLegacyLayout() {
		// Another member/ may have been moved here, which this file does not describe.
		if actual, found := s.identityFromWAL(); found && (actual.Self != ident.Self || actual.Cluster != ident.Cluster) {
			return Identity{}, false, nil
		}
	}
	return ident, ok, err
}

// identityFromWAL reads the identity from the watermark or the WAL, as IDENTITY may be lost. ok is
// false if there is none.
func (s *Start) identityFromWAL() (ident Identity, ok bool) {
	if !s.Dir.Existed() {
		return ident, false
	}
	var id wal.Identity
	if watermark, err := wal.ReadWatermark(s.FileSystem.Disk(s.Dir.SnapshotPath())); err == nil && watermark != nil {
		if watermark.Last == 0 {
			return ident, false // an interrupted first start begins again
		}
		id = watermark.Identity
	} else if log := s.FileSystem.Disk(s.Dir.LogPath()); s.Dir.LogInside() && walHasData(log) {
		id, _, _, _ = wal.ReadIdentity(log) // opening the WAL reports any error
	}
	return Identity{Self: port.MemberID(id.Member), Cluster: id.Cluster}, id.Member != 0 && id.Cluster != 0
}

// ReadIdentity reads the IDENTITY of a data directory.
func ReadIdentity(m FileSystem, dataDir string) (ident Identity, ok bool, err error) {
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
		var peer core.Peer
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

// WriteIdentity writes IDENTITY into a metadata directory. Call it after the WAL has confirmed the
// identity: if this file was lost, the flags may be wrong. A first start that is interrupted
// earlier is simply repeated.
func WriteIdentity(m FileSystem, metadataDir string, ident Identity) error {
	return datadir.WriteNote(m, filepath.Join(metadataDir, IdentityName), ident.text())
}
