package entry

import (
	"encoding/binary"
	"fmt"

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
}

func (n *ShipNote) String() string {
	if n.Ends {
		return fmt.Sprintf("the backups of history %s end", n.History)
	}
	return fmt.Sprintf("the backups of history %s reach entry %d", n.History, n.Shipped)
}

func (n *ShipNote) append(b []byte) []byte {
	b = codec.AppendString(b, n.History)
	b = binary.AppendUvarint(b, n.Shipped)
	return codec.AppendBool(b, n.Ends)
}

func decodeShipNote(d *codec.Decoder) *ShipNote {
	n := &ShipNote{History: d.Text(), Shipped: d.Uvarint(), Ends: d.Bool()}
	if n.History == "" {
		d.Fail()
	}
	return n
}
