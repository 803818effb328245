package show

import "fmt"

// FileHash is the hash of the keys in a data directory or snapshot file.
type FileHash struct {
	Hash            uint32 `json:"hash"`
	HashRevision    int64  `json:"hashRevision"`
	CompactRevision int64  `json:"compactRevision"`
}

// FileHashKV shows a FileHash as etcdutl does.
func FileHashKV(h FileHash) Printable {
	table := func() ([]string, rows) {
		return []string{"hash", "hash revision", "compact revision"}, rows{{fmt.Sprint(h.Hash), fmt.Sprint(h.HashRevision), fmt.Sprint(h.CompactRevision)}}
	}
	return Printable{
		value: h,
		simple: func(w *simpleWriter) {
			_, rows := table()
			w.joinRows(rows)
		},
		fields: func(w *fieldsWriter) {
			w.value("Hash", h.Hash)
			w.value("Hash revision", h.HashRevision)
			w.value("Compact revision", h.CompactRevision)
		},
		table: table,
	}
}

// Custom returns a custom Printable: text for the simple format, and value for JSON.
func Custom(text string, value any) Printable {
	return Printable{value: value, simple: func(w *simpleWriter) { w.WriteString(text) }}
}
