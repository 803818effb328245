package entry

import (
	"encoding/binary"
	"fmt"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/internal/codec"
)

// ShipNote is the leader's report on continuous backup. It is one of the bodies of an envelope.
type ShipNote struct {
	// History names the backup history. If the cluster has none, the note starts it.
	History string
	// Shipped is the index of the last restorable entry, or 0. Envelope.UnixMs is the time at which
	// that entry was the last one.
	Shipped uint64
	// Ends closes the history, because the log may differ from the backups under that name.
	Ends bool
	// Uploads is zero before format.BackupLinks.
	Uploads Uploads
}

// Uploads records the objects that restore a note's entry. With it the next leader continues the
// series without a listing, and can tell whether the bucket still has what was uploaded.
type Uploads struct {
	// Last is the entry after which the log continues: the note's, unless none is restorable.
	// LastID is the archive.Object.ID there, and Revision its revision.
	Last, LastID uint64
	Revision     int64
	// Base and Etcd name the newest full backup and etcd snapshot file, or are empty.
	Base, Etcd string
	// The stored sizes of those objects, and of the log segments after Base.
	BaseBytes, EtcdBytes, LogBytes int64
	// Recipients identifies public keys for which Base and those segments are all readable, or is
	// 0.
	Recipients uint64
}

// AppendUploads encodes u for a format version.
func AppendUploads(b []byte, u *Uploads, in format.Version) []byte {
	if in < format.BackupLinks {
		return b
	}
	b = binary.AppendUvarint(b, u.Last)
	b = binary.AppendVarint(binary.AppendUvarint(b, u.LastID), u.Revision)
	b = binary.AppendVarint(codec.AppendString(b, u.Base), u.BaseBytes)
	b = binary.AppendVarint(codec.AppendString(b, u.Etcd), u.EtcdBytes)
	return binary.AppendUvarint(binary.AppendVarint(b, u.LogBytes), u.Recipients)
}

// DecodeUploads reverses AppendUploads.
func DecodeUploads(d *codec.Decoder, in format.Version) Uploads {
	if in < format.BackupLinks {
		return Uploads{}
	}
	return Uploads{Last: d.Uvarint(), LastID: d.Uvarint(), Revision: d.Varint(),
		Base: d.Text(), BaseBytes: d.Varint(), Etcd: d.Text(), EtcdBytes: d.Varint(),
		LogBytes: d.Varint(), Recipients: d.Uvarint()}
}

func (n *ShipNote) String() string {
	if n.Ends {
		return fmt.Sprintf("the backups of history %s end", n.History)
	}
	return fmt.Sprintf("the backups of history %s reach entry %d", n.History, n.Shipped)
}

func (n *ShipNote) append(b []byte, in format.Version) []byte {
	b = codec.AppendString(b, n.History)
	b = binary.AppendUvarint(b, n.Shipped)
	return AppendUploads(codec.AppendBool(b, n.Ends), &n.Uploads, in)
}

func decodeShipNote(d *codec.Decoder, in format.Version) *ShipNote {
	n := &ShipNote{History: d.Text(), Shipped: d.Uvarint(), Ends: d.Bool(),
		Uploads: DecodeUploads(d, in)}
	if n.History == "" {
		d.Fail()
	}
	return n
}
