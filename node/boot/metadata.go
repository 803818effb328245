package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
)

// A note is a small metadata file that records a member's identity or an operation on it. Notes
// are in member/, or beside it until the directory of an earlier build is upgraded.

// WriteNote durably writes a metadata file. It omits the checksum in the legacy layout, as earlier
// builds would read it as text.
func (s *Start) WriteNote(name, text string) error {
	if s.Dir.HasLegacyLayout() {
		return s.FileSystem.Write(s.metadataPath(name), text)
	}
	return datadir.WriteNote(s.FileSystem, s.metadataPath(name), text)
}

// ReadNote returns the text of a metadata file, with datadir.ErrNote if it is damaged.
func (s *Start) ReadNote(name string) (string, error) {
	text, err := datadir.ReadNote(s.FileSystem, s.metadataPath(name))
	if s.Dir.HasLegacyLayout() && errors.Is(err, datadir.ErrNote) {
		err = nil
	}
	return text, err
}

// A member exits if its state differs from its peers' (integrity.ErrDiffers). Its files still have
// valid checksums, so the file CORRUPT records the failure. While it exists, the member does not
// start, unless it is replaced (--repair-from-peers). The operator can remove it to override this.
// detcdutl also reads it.
const corruptText = "member %x\n"

// WriteCorruptMarker records for the next start that this member's state is corrupt, and why.
func (s *Start) WriteCorruptMarker(self port.MemberID, cause error) error {
	return s.WriteNote(offline.CorruptName, fmt.Sprintf(corruptText, uint64(self))+cause.Error()+"\n")
}

// CheckCorruptMarker returns integrity.ErrDiffers if the member has previously exited with that
// error.
func (s *Start) CheckCorruptMarker(self port.MemberID) error {
	if err := checkCorruptFile(s.FileSystem, s.Dir.Notes(), self); err != nil {
		return err
	}
	if path := s.metadataPath(offline.CorruptName); s.FileSystem.Exists(path) {
		return s.FileSystem.Remove(path) // it names this member's predecessor
	}
	return nil
}

// checkCorruptFile returns integrity.ErrDiffers if CORRUPT names the member. It changes nothing.
func checkCorruptFile(m FileSystem, metadataDir string, member port.MemberID) error {
	text, err := datadir.ReadNote(m, filepath.Join(metadataDir, offline.CorruptName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil && !errors.Is(err, datadir.ErrNote) { // the legacy layout has no checksums
		return err
	}
	header, reason, complete := strings.Cut(text, "\n")
	if !complete {
		return fmt.Errorf("%w, as its peers detected; the file with the details is truncated",
			integrity.ErrDiffers)
	}
	if header+"\n" != fmt.Sprintf(corruptText, uint64(member)) {
		return nil
	}
	return fmt.Errorf("%w, as its peers detected: %s", integrity.ErrDiffers, strings.TrimSpace(strings.TrimPrefix(reason, integrity.ErrDiffers.Error()+": ")))
}
