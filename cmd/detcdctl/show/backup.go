package show

import (
	"fmt"

	"github.com/dustin/go-humanize"
)

// Backup is the status of a snapshot file.
type Backup struct {
	Hash      uint32 `json:"hash"`
	Revision  int64  `json:"revision"`
	TotalKey  int    `json:"totalKey"`
	TotalSize int64  `json:"totalSize"` // bytes
	Version   string `json:"version"`
}

// BackupStatus shows a snapshot's status as etcdutl does.
func BackupStatus(b Backup) Printable {
	table := func() ([]string, rows) {
		return []string{"hash", "revision", "total keys", "total size", "version"},
			rows{{fmt.Sprintf("%x", b.Hash), fmt.Sprint(b.Revision), fmt.Sprint(b.TotalKey), humanize.Bytes(uint64(b.TotalSize)), b.Version}}
	}
	return Printable{
		value: b,
		simple: func(w *simpleWriter) {
			_, rows := table()
			w.joinRows(rows)
		},
		fields: func(w *fieldsWriter) {
			w.value("Hash", b.Hash)
			w.value("Revision", b.Revision)
			w.value("Keys", b.TotalKey)
			w.value("Size", b.TotalSize)
			w.value("Version", b.Version)
		},
		table: table,
	}
}
