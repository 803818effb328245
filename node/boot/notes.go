package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
)

// Notes are short files about this member: who it is, or what was begun with its data. They lie in
// member/, or, where an earlier build may come back, beside it.

// WriteNote makes a note durable. Earlier builds take a checksum at its end for a part of the text.
// So there is none where they read it.
func (s *Start) WriteNote(name, text string) error {
	if s.Dir.Beside() {
		return s.Machine.Write(s.metadataPath(name), text)
	}
	return datadir.WriteNote(s.Machine, s.metadataPath(name), text)
}

// ReadNote returns the text of a note. datadir.ErrNote: it is damaged.
func (s *Start) ReadNote(name string) (string, error) {
	text, err := datadir.ReadNote(s.Machine, s.metadataPath(name))
	if s.Dir.Beside() && errors.Is(err, datadir.ErrNote) {
		err = nil
	}
	return text, err
}

// A member that the others have found to have a wrong state (node.ErrDiffers) ends. Its files have
// good checksums all the same, so a start could not tell. The note CORRUPT says it: while it is there,
// that member does not start, unless a new one takes its place (--repair-from-peers). Who knows better
// removes the file. detcdutl reads the note, too.
const corruptText = "member %x\n"

// NoteCorrupt has the next start know that the state of this member is wrong, and why.
func (s *Start) NoteCorrupt(self port.MemberID, cause error) error {
	return s.WriteNote(offline.CorruptName, fmt.Sprintf(corruptText, uint64(self))+cause.Error()+"\n")
}

// FoundCorrupt returns node.ErrDiffers where the member has ended with that before.
func (s *Start) FoundCorrupt(self port.MemberID) error {
	if err := checkCorruptFile(s.Machine, s.Dir.Notes(), self); err != nil {
		return err
	}
	if path := s.metadataPath(offline.CorruptName); s.Machine.Exists(path) {
		return s.Machine.Remove(path) // it is about the member that this one has replaced
	}
	return nil
}

// checkCorruptFile returns node.ErrDiffers if a directory of notes says so of a member. It changes nothing.
func checkCorruptFile(m Machine, metadataDir string, member port.MemberID) error {
	text, err := datadir.ReadNote(m, filepath.Join(metadataDir, offline.CorruptName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil && !errors.Is(err, datadir.ErrNote) { // notes beside member/ have no checksum
		return err
	}
	header, reason, complete := strings.Cut(text, "\n")
	if !complete {
		return fmt.Errorf("%w, as its peers detected; the file with the details is truncated",
			node.ErrDiffers)
	}
	if header+"\n" != fmt.Sprintf(corruptText, uint64(member)) {
		return nil
	}
	return fmt.Errorf("%w, as its peers detected: %s", node.ErrDiffers, strings.TrimSpace(strings.TrimPrefix(reason, node.ErrDiffers.Error()+": ")))
}
