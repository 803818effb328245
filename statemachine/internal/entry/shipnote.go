package entry

import (
	"encoding/binary"
	"fmt"

	"github.com/detcd/detcd/statemachine/internal/codec"
)

// ShipNote is what a leader says of the backups. It is a body of an envelope.
type ShipNote struct {
	// History is the one that the note is about. Where the cluster has none, it begins.
	History string
	// Shipped is the last entry that can be restored; 0: none. The envelope has the time at which
	// that entry was the last.
	Shipped uint64
	// Ends says that the history is over: the log may differ from what was shipped under that name.
	Ends bool
}

func (n *ShipNote) String() string {
	if n.Ends {
		return fmt.Sprintf("the backups of history %s end", n.History)
	}
	return fmt.Sprintf("the backups of history %s reach entry %d", n.History, n.Shipped)
}

func (n *ShipNote) append(b []byte) []byte {
	return codec.AppendBool(binary.AppendUvarint(codec.AppendString(b, n.History), n.Shipped), n.Ends)
}

func decodeShipNote(d *codec.Decoder) *ShipNote {
	n := &ShipNote{History: d.Text(), Shipped: d.Uvarint(), Ends: d.Bool()}
	if n.History == "" {
		d.Fail()
	}
	return n
}
