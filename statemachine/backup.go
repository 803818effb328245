package statemachine

import (
	"cmp"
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
	// Written is the index of the last entry that needs uploading. Raft's own entries and most
	// backup notes do not, or the cluster would never be idle.
	Written uint64
	// SinceUnixMs is the time since which entries await upload. It is 0 if no entry is waiting, or
	// none of them has a timestamp.
	SinceUnixMs int64
	// Uploads records the objects that restore Uploaded.
	Uploads logentry.Uploads
	// Place is the logentry.BackupNote.Place of the last leader that has uploaded. It is 0 until a
	// leader has claimed the series in format.OwnedSeries.
	Place uint64
	// Origin is zero unless the series continues another.
	Origin SeriesOrigin
}

// SeriesOrigin describes where a backup series continues its predecessor.
type SeriesOrigin struct {
	// Series is the predecessor, and First the series that has none.
	Series, First string
	// Inherited is the last entry for which the predecessor's objects are used.
	Inherited uint64
	// Reached is the last entry that the cluster had when it left the predecessor.
	Reached uint64
}

// Lineage names the series together with those that it continues.
func (s BackupProgress) Lineage() string { return cmp.Or(s.Origin.First, s.History) }

// LastUpload returns the entry after which the uploaded log continues, or 0.
func (s BackupProgress) LastUpload() uint64 { return max(s.Uploaded, s.Uploads.Last) }

// OnlyInherits reports whether the series has a predecessor, and no recorded upload of its own.
func (s BackupProgress) OnlyInherits() bool {
	return s.Origin.Series != "" && s.LastUpload() <= s.Origin.Inherited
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
	case s.History == "" && !n.Ends && n.Uploaded == 0 && n.Follows == "":
		*s = BackupProgress{History: n.History, Written: m.index, SinceUnixMs: unixMs,
			Place: n.Place}
	case s.History != cmp.Or(n.Follows, n.History):
		markOtherSeries.Hit()
	case n.Follows != "":
		if !s.OnlyInherits() { // otherwise the bucket may know nothing of the current series
			s.Origin = SeriesOrigin{Series: s.History, First: s.Lineage(),
				Inherited: s.LastUpload(), Reached: n.Reached}
		}
		s.History = n.History
		s.Place = n.Place
		m.recordWritten(unixMs)
	case n.Ends:
		*s = BackupProgress{}
	default:
		if n.Uploaded > s.Uploaded || s.SinceUnixMs == 0 {
			s.SinceUnixMs = max(s.SinceUnixMs, unixMs)
		}
		s.Uploaded = n.Uploaded
		s.Uploads = n.Uploads
		if n.Place != 0 && n.Place != s.Place {
			// The previous leader may have closed the series as it stopped. An upload reopens it.
			s.Place = n.Place
			s.Written = m.index
		}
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
	b = logentry.AppendUploads(b, &s.Uploads, in)
	if in < format.OwnedSeries || s.History == "" {
		return b
	}
	b = binary.AppendUvarint(b, s.Place)
	b = codec.AppendString(codec.AppendString(b, s.Origin.Series), s.Origin.First)
	return binary.AppendUvarint(binary.AppendUvarint(b, s.Origin.Inherited), s.Origin.Reached)
}

func decodeBackupProgress(d *codec.Decoder, in format.Version) BackupProgress {
	s := BackupProgress{History: d.Text(), Uploaded: d.Uvarint(), Written: d.Uvarint(),
		SinceUnixMs: d.Varint(), Uploads: logentry.DecodeUploads(d, in)}
	if in >= format.OwnedSeries && s.History != "" {
		s.Place = d.Uvarint()
		s.Origin = SeriesOrigin{Series: d.Text(), First: d.Text(), Inherited: d.Uvarint(),
			Reached: d.Uvarint()}
	}
	return s
}
