package statemachine

import (
	"encoding/binary"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// BackupProgress is the progress of continuous backup. It is replicated, so that each member can
// retain the entries that are not uploaded yet, and report their age, without contacting the
// bucket.
type BackupProgress struct {
	// History is the random name of the backup series. If it is empty, all fields are zero.
	History string
	// Uploaded is the index of the last uploaded, restorable entry, as a leader reported it.
	Uploaded uint64
	// Written is the index of the last entry that needs uploading. Backup notes and Raft's own
	// entries do not, or the cluster would never be idle.
	Written uint64
	// SinceUnixMs is the time since which entries await upload. It is 0 if no entry is waiting, or
	// none of them has a timestamp.
	SinceUnixMs int64
	// Uploads records the objects that restore Uploaded.
	Uploads logentry.Uploads
}

// Behind reports whether entries await upload.
func (s BackupProgress) Behind() bool { return s.Written > s.Uploaded }

// BackupProgress returns the progress of continuous backup.
func (m *Machine) BackupProgress() BackupProgress { return m.backup }

// BackupProgress is like Machine.BackupProgress.
func (v *View) BackupProgress() BackupProgress { return v.backup }

var markOtherSeries = mark.Staged(
	"a backup progress entry names another backup series than the cluster's")

func (m *Machine) applyBackupNote(n *logentry.BackupNote, unixMs int64) {
	s := &m.backup
	switch {
	case s.History == "" && !n.Ends && n.Uploaded == 0:
		*s = BackupProgress{History: n.History, Written: m.index, SinceUnixMs: unixMs}
	case s.History != n.History:
		markOtherSeries.Hit()
	case n.Ends:
		*s = BackupProgress{}
	default:
		if n.Uploaded > s.Uploaded || s.SinceUnixMs == 0 {
			s.SinceUnixMs = max(s.SinceUnixMs, unixMs)
		}
		s.Uploaded = n.Uploaded
		s.Uploads = n.Uploads
		if !s.Behind() {
			s.SinceUnixMs = 0
		}
	}
}

// recordWritten records that the current entry needs uploading.
func (m *Machine) recordWritten(unixMs int64) {
	if s := &m.backup; s.History != "" {
		s.Written = m.index
		if s.SinceUnixMs == 0 {
			s.SinceUnixMs = unixMs
		}
	}
}

func (s *BackupProgress) append(b []byte, in format.Version) []byte {
	b = binary.AppendUvarint(codec.AppendString(b, s.History), s.Uploaded)
	b = binary.AppendVarint(binary.AppendUvarint(b, s.Written), s.SinceUnixMs)
	return logentry.AppendUploads(b, &s.Uploads, in)
}

func decodeBackupProgress(d *codec.Decoder, in format.Version) BackupProgress {
	return BackupProgress{History: d.Text(), Uploaded: d.Uvarint(), Written: d.Uvarint(),
		SinceUnixMs: d.Varint(), Uploads: logentry.DecodeUploads(d, in)}
}
