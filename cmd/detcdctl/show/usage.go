package show

import (
	"fmt"
	"strconv"

	"github.com/detcd/detcd/node/inspectpb"
)

// Usage shows quota usage by prefix, and optionally the largest keys.
func Usage(r *inspectpb.UsageResponse, largest bool) Printable {
	return Printable{
		message: r,
		simple: func(w *simpleWriter) {
			const line = "%10s %10s %10s %10s  %s\n"
			w.printf(line, "BYTES", "HISTORY", "KEYS", "WRITES", "PREFIX")
			for _, p := range r.GetParts() {
				w.printf(line, append(usageCells(p.GetAmount()), w.plain(p.GetPrefix()))...)
			}
			rest := ""
			if hidden := r.GetPartsInAll() - int64(len(r.GetParts())); hidden > 0 {
				rest = fmt.Sprintf(w.wording(", including %d not shown",
					", with %d that are not shown"), hidden)
			}
			w.printf(line, append(usageCells(r.GetTotal()), w.wording("total", "in all")+rest)...)
			if s := r.GetRecentSeconds(); s > 0 {
				w.printf(w.wording("WRITES covers the last %d seconds.\n",
					"Writes are those of the last %d seconds.\n"), s)
			}
			if largest {
				w.printf("\nThe largest keys:\n")
				for _, k := range r.GetLargest() {
					w.printf("%10s  %s\n", formatSize(k.GetBytes()), w.plain(k.GetKey()))
				}
			}
		},
		fields: func(w *fieldsWriter) {
			w.value("Revision", r.GetRevision())
			w.value("PartsInAll", r.GetPartsInAll())
			w.value("RecentSeconds", r.GetRecentSeconds())
			usageFields(w, r.GetTotal())
			for _, p := range r.GetParts() {
				w.quoted("Prefix", p.GetPrefix())
				usageFields(w, p.GetAmount())
			}
			for _, k := range r.GetLargest() {
				w.quoted("Key", k.GetKey())
				w.value("Bytes", k.GetBytes())
			}
		},
		table: func() (header []string, rows rows) {
			for _, p := range r.GetParts() {
				row := []string{Plain(string(p.GetPrefix()))}
				for _, cell := range usageCells(p.GetAmount()) {
					row = append(row, cell.(string))
				}
				rows = append(rows, row)
			}
			return []string{"Prefix", "Bytes", "History", "Keys", "Writes"}, rows
		},
	}
}

// usageCells are bytes, history, keys and recent writes.
func usageCells(a *inspectpb.Amount) []any {
	return []any{formatSize(a.GetLiveBytes() + a.GetHistoryBytes()), formatSize(a.GetHistoryBytes()),
		strconv.FormatInt(a.GetKeys(), 10), strconv.FormatInt(a.GetRecentWrites(), 10)}
}

func usageFields(w *fieldsWriter, a *inspectpb.Amount) {
	w.value("Keys", a.GetKeys())
	w.value("LiveBytes", a.GetLiveBytes())
	w.value("HistoryBytes", a.GetHistoryBytes())
	w.value("RecentWrites", a.GetRecentWrites())
}

// Find shows the keys that a search has found.
func Find(r *inspectpb.FindResponse) Printable {
	return Printable{
		message: r,
		simple: func(w *simpleWriter) {
			for _, k := range r.GetKeys() {
				if k.GetDeleted() {
					w.printf("%s (deleted at revision %d)\n", w.plain(k.GetKey()), k.GetModRevision())
					continue
				}
				w.line(w.plain(k.GetKey()))
			}
		},
		fields: func(w *fieldsWriter) {
			w.value("Revision", r.GetRevision())
			w.value("Searched", r.GetSearched())
			for _, k := range r.GetKeys() {
				w.quoted("Key", k.GetKey())
				w.value("CreateRevision", k.GetCreateRevision())
				w.value("ModRevision", k.GetModRevision())
				w.value("Version", k.GetVersion())
				w.value("Bytes", k.GetBytes())
				w.value("Deleted", k.GetDeleted())
			}
		},
		table: func() (header []string, rows rows) {
			for _, k := range r.GetKeys() {
				rows = append(rows, []string{Plain(string(k.GetKey())), strconv.FormatInt(k.GetModRevision(), 10),
					strconv.FormatInt(k.GetVersion(), 10), formatSize(k.GetBytes()), strconv.FormatBool(k.GetDeleted())})
			}
			return []string{"Key", "Revision", "Version", "Bytes", "Deleted"}, rows
		},
	}
}
