package backup

import (
	"errors"
	"math"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// changingRecipients is logentry.Uploads.Recipients until a full backup for the leader's recipients
// is uploaded. It is not 0, so the series counts as encrypted meanwhile.
const changingRecipients = math.MaxUint64

var errNoRecipient = errors.New("the backup series is encrypted, but this member has no " +
	"--backup-recipient: set the other members' keys, or --backup-recipient=off to end encryption")

var markNoRecipient = mark.Staged("a leader without recipients refuses an encrypted backup series")

// checkEncryption fails if this member would upload clear text to an encrypted series.
func (c *Config) checkEncryption(state statemachine.BackupProgress) error {
	if state.Uploads.Recipients != 0 && c.Recipients == 0 && !c.EndEncryption {
		markNoRecipient.Hit()
		return errNoRecipient
	}
	return nil
}

// encryptionRecorded reports whether the next leader would know that this one encrypts. Uploads
// wait for that. Older formats cannot record it.
func (s *Uploader) encryptionRecorded() bool {
	m := s.env.Machine()
	return s.ports.Backup.Recipients == 0 || m.BackupProgress().Uploads.Recipients != 0 ||
		m.Format() < format.BackupLinks
}
