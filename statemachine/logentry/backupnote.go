package logentry

import (
	"encoding/binary"
	"fmt"

	"github.com/detcd/detcd/statemachine/codec"
	"github.com/detcd/detcd/statemachine/format"
)

// BackupNote is the leader's report on continuous backup. It is one of the bodies of a proposal.
type BackupNote struct {
	// History names the backup history. If the cluster has none, the note starts it.
	History string
	// Uploaded is the index of the last restorable entry, or 0. Proposal.UnixMs is the time at
	// which that entry was the last one.
	Uploaded uint64
	// Ends closes the history, because the log may differ from the backups under that name.
	Ends bool
	// Uploads is zero before format.BackupLinks.
	Uploads Uploads
	// Place identifies the leader's data directory, on its machine and since that has booted. It is
	// 0 before format.OwnedSeries, as are the fields below.
	Place uint64
	// Follows, unless empty, is the cluster's series. The note replaces it with History, as the
	// cluster may be a clone. Reached is the last entry before the leader's term.
	Follows string
	Reached uint64
}

// Uploads records the objects that restore a note's entry. With it the next leader continues the
// series without a listing, and can tell whether the bucket still has what was uploaded.
type Uploads struct {
	// Last is the entry after which the log continues: the note's, unless none is restorable.
	// LastID is the archive.Object.ID there, and Revision its revision.
	Last, LastID uint64
	Revision     int64
	// FullBackup and Etcd name the newest full backup and etcd snapshot file, or are empty.
	FullBackup, Etcd string
	// The stored sizes of those objects, and of the log segments after Base.
	FullBackupBytes, EtcdBytes, LogBytes int64
	// Recipients identifies public keys for which Base and those segments are all readable. It is 0
	// only if the series is not encrypted.
	Recipients uint64
}

// AppendUploads encodes u for a format version.
func AppendUploads(b []byte, u *Uploads, in format.Version) []byte {
	if in < format.BackupLinks {
		return b
	}
	b = binary.AppendUvarint(b, u.Last)
	b = binary.AppendVarint(binary.AppendUvarint(b, u.LastID), u.Revision)
	b = binary.AppendVarint(codec.AppendString(b, u.FullBackup), u.FullBackupBytes)
	b = binary.AppendVarint(codec.AppendString(b, u.Etcd), u.EtcdBytes)
	return binary.AppendUvarint(binary.AppendVarint(b, u.LogBytes), u.Recipients)
}

// DecodeUploads reverses AppendUploads.
func DecodeUploads(d *codec.Decoder, in format.Version) Uploads {
	if in < format.BackupLinks {
		return Uploads{}
	}
	return Uploads{Last: d.Uvarint(), LastID: d.Uvarint(), Revision: d.Varint(),
		FullBackup: d.Text(), FullBackupBytes: d.Varint(), Etcd: d.Text(), EtcdBytes: d.Varint(),
		LogBytes: d.Varint(), Recipients: d.Uvarint()}
}

func (n *BackupNote) String() string {
	if n.Ends {
		return fmt.Sprintf("the backups of history %s end", n.History)
	}
	if n.Follows != "" {
		return fmt.Sprintf("the backups of history %s continue as %s", n.Follows, n.History)
	}
	return fmt.Sprintf("the backups of history %s reach entry %d", n.History, n.Uploaded)
}

func (n *BackupNote) append(b []byte, in format.Version) []byte {
	b = codec.AppendString(b, n.History)
	b = binary.AppendUvarint(b, n.Uploaded)
	b = AppendUploads(codec.AppendBool(b, n.Ends), &n.Uploads, in)
	if in < format.OwnedSeries {
		return b
	}
	b = codec.AppendString(binary.AppendUvarint(b, n.Place), n.Follows)
	return binary.AppendUvarint(b, n.Reached)
}

func decodeBackupNote(d *codec.Decoder, in format.Version) *BackupNote {
	n := &BackupNote{History: d.Text(), Uploaded: d.Uvarint(), Ends: d.Bool(),
		Uploads: DecodeUploads(d, in)}
	if in >= format.OwnedSeries {
		n.Place = d.Uvarint()
		n.Follows = d.Text()
		n.Reached = d.Uvarint()
	}
	if n.History == "" {
		d.Fail()
	}
	return n
}
