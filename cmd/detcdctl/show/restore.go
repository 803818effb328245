package show

import (
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// RestorePlan is a restore plan: the changes that return keys to an earlier revision.
type RestorePlan struct {
	Header        *pb.ResponseHeader `json:"header"`
	Revision, Now int64              `json:"-"` // the target and the current revision
	Changes       []Change           `json:"changes"`
	// LeaseEnded are the keys that are skipped because their lease expired or was revoked.
	LeaseEnded []*mvccpb.KeyValue `json:"lease_ended,omitempty"`
	// FromBackup is set if Revision is a backup's. Kept are then the current keys that differ from
	// the backup, and stay.
	FromBackup bool               `json:"-"`
	Kept       []*mvccpb.KeyValue `json:"kept,omitempty"`
}

// Change is one key's change from Now to Then. Either is nil if the key is absent. In a restore,
// Now is the current version and Then the target. In a blame, Now is the earlier version.
type Change struct {
	Now  *mvccpb.KeyValue `json:"now,omitempty"`
	Then *mvccpb.KeyValue `json:"then,omitempty"`
}

// Key returns the changed key.
func (c Change) Key() []byte {
	if c.Now != nil {
		return c.Now.Key
	}
	return c.Then.GetKey()
}

// sign returns the diff marker: + for created, - for deleted and ~ for updated.
func (c Change) sign() string {
	switch {
	case c.Now == nil:
		return "+"
	case c.Then == nil:
		return "-"
	}
	return "~"
}

// lease describes the key's new lease, if it differs from the current one.
func (c Change) lease() string {
	switch lease := c.Then.GetLease(); {
	case c.Then == nil || lease == c.Now.GetLease():
		return ""
	case lease == 0:
		return " (without a lease)"
	default:
		return " (with lease " + formatLeaseID(lease) + ")"
	}
}

// Restore shows a restore plan, as a diff from the current state to the target.
func Restore(r *RestorePlan, keysOnly bool, view View) Printable {
	return Printable{
		value: restorationJSON(r, keysOnly),
		simple: func(w *simpleWriter) {
			counts := map[string]int{}
			values := valueWriter{simpleWriter: w, View: view}
			for _, c := range r.Changes {
				counts[c.sign()]++
				w.line(c.sign(), w.plain(c.Key())+c.lease())
				if !keysOnly {
					values.writeChange(view.decodeValue(c.Key(), c.Now), view.decodeValue(c.Key(), c.Then), "+")
				}
			}
			skipped := w.wording("skipped: lease", "stays as it is: lease")
			ended := w.wording("expired or was revoked", "has ended")
			summary := w.wording("From revision %d back to %d: %d restored, %d updated, %d deleted.\n",
				"From revision %d back to %d. Keys that come back: %d, change: %d, go: %d.\n")
			if r.FromBackup {
				skipped = "skipped: lease"
				ended = "is gone, or its ID may have been reused"
				summary = "From revision %d to the backup's %d: %d restored, %d updated, %d deleted.\n"
			}
			for _, kv := range r.LeaseEnded {
				w.line("!", w.plain(kv.GetKey()), skipped, formatLeaseID(kv.GetLease()), ended)
			}
			for _, kv := range r.Kept {
				w.line("!", w.plain(kv.GetKey()), "kept: it differs from the backup")
			}
			values.writeFooter()
			w.printf(summary, r.Now, r.Revision, counts["+"], counts["~"], counts["-"])
		},
		fields: func(w *fieldsWriter) {
			w.header(r.Header)
			for _, c := range r.Changes {
				w.value("Change", c.sign())
				if c.Now != nil {
					w.keyValue("Now", withValue(c.Now, !keysOnly))
				}
				if c.Then != nil {
					w.keyValue("Then", withValue(c.Then, !keysOnly))
				}
			}
			for _, kv := range r.LeaseEnded {
				w.keyValue("LeaseEnded", withValue(kv, !keysOnly))
			}
			for _, kv := range r.Kept {
				w.keyValue("Kept", withValue(kv, !keysOnly))
			}
		},
		table: func() (header []string, rows rows) {
			for _, c := range r.Changes {
				row := []string{c.sign(), Plain(string(c.Key())), strconv.FormatInt(c.Now.GetModRevision(), 10), strconv.FormatInt(c.Then.GetModRevision(), 10)}
				if !keysOnly {
					row = append(row, view.cell(c.Key(), c.Now), view.cell(c.Key(), c.Then))
				}
				rows = append(rows, row)
			}
			if header = []string{"", "Key", "Revision now", "Revision then"}; !keysOnly {
				header = append(header, "Value now", "Value then")
			}
			return header, rows
		},
	}
}

func restorationJSON(r *RestorePlan, keysOnly bool) any {
	out := struct {
		*RestorePlan
		From int64 `json:"from_revision"`
		To   int64 `json:"to_revision"`
	}{&RestorePlan{Header: r.Header, Changes: []Change{}}, r.Now, r.Revision}
	for _, c := range r.Changes {
		out.Changes = append(out.Changes, Change{withValue(c.Now, !keysOnly), withValue(c.Then, !keysOnly)})
	}
	for _, kv := range r.LeaseEnded {
		out.LeaseEnded = append(out.LeaseEnded, withValue(kv, !keysOnly))
	}
	for _, kv := range r.Kept {
		out.Kept = append(out.Kept, withValue(kv, !keysOnly))
	}
	return out
}

// withValue returns kv, or a copy without its value unless keep is set.
func withValue(kv *mvccpb.KeyValue, keep bool) *mvccpb.KeyValue {
	if keep || kv == nil {
		return kv
	}
	return &mvccpb.KeyValue{Key: kv.Key, CreateRevision: kv.CreateRevision, ModRevision: kv.ModRevision, Version: kv.Version, Lease: kv.Lease}
}
