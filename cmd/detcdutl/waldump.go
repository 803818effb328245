package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

func walCommand(p *printer) *cobra.Command {
	c := &cobra.Command{Use: "wal", Short: "Inspect the write-ahead log (WAL)"}
	c.AddCommand(walDumpCommand(p))
	return c
}

func walDumpCommand(p *printer) *cobra.Command {
	d := &walDump{printer: p}
	var dataDir, walDir string
	c := &cobra.Command{
		Use:   "dump --data-dir DIR",
		Short: "Print the requests in the WAL",
		Long: `Print each request in the WAL with its Raft index and term, and then where the WAL ends.
With -w json, each record is one object. Password hashes and token keys are omitted.

--type takes request types, such as put, delete-range, txn or lease-grant, and:

  member   membership changes
  raise    format version upgrades
  backup   continuous backup markers
  follow   replication and promotion of a shadow cluster
  empty    no-op entries
  header, snapshot, hardstate, start, settled
           WAL records that are not Raft entries

The directory is not modified. The exit code is 2 if the WAL is corrupt.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if err := d.prepare(); err != nil {
				return exitCodeError{exitBadArgs, err}
			}
			summary, err := offlinedir.ExamineLog(dataDir, walDir, wal.Examination{Visit: d.visitRecord, Damaged: d.reportDamage})
			if err != nil {
				return err
			}
			return d.printEnd(summary)
		},
	}
	addDataDirFlag(c, &dataDir)
	f := c.Flags()
	f.StringVar(&walDir, "wal-dir", "", "the member's --wal-dir, if it has one")
	f.Uint64Var(&d.from, "from", 0, "first Raft index to show")
	f.Uint64Var(&d.to, "to", 0, "last Raft index to show (default: end of the WAL)")
	f.StringSliceVar(&d.types, "type", nil, "comma-separated types to show (default: all)")
	f.StringVar(&d.key, "key", "", "show only requests that access this key")
	f.StringVar(&d.prefix, "prefix", "", "show only requests that access keys with this prefix")
	c.MarkFlagsMutuallyExclusive("key", "prefix")
	return c
}

// walDump prints WAL records.
type walDump struct {
	*printer
	from, to    uint64
	types       []string
	key, prefix string
	json        *json.Encoder // nil for text output
	lastFile    string        // of the previous record
	damages     int
}

// Types of entries that are not requests.
const (
	typeMember = "member"
	typeRaise  = "raise"
	typeGap    = "gap"
	typeBackup = "backup"
	typeFollow = "follow"
	typeEmpty  = "empty"
)

// allTypes returns the valid values of --type.
func allTypes() []string {
	all := []string{typeMember, typeRaise, typeGap, typeBackup, typeFollow, typeEmpty,
		"header", "snapshot", "hardstate", "start", "settled"}
	fields := (&pb.InternalRaftRequest{}).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if f := fields.Get(i); f.Message() != nil && f.Name() != "header" {
			all = append(all, typeOf(f))
		}
	}
	slices.Sort(all)
	return all
}

func typeOf(f protoreflect.FieldDescriptor) string {
	return strings.ReplaceAll(string(f.Name()), "_", "-")
}

func (d *walDump) prepare() error {
	known := allTypes()
	for _, t := range d.types {
		if !slices.Contains(known, t) {
			return fmt.Errorf("unknown --type %q; valid types are %s", t, strings.Join(known, ", "))
		}
	}
	switch d.format {
	case "simple":
	case "json":
		d.json = json.NewEncoder(d.out)
	default:
		return fmt.Errorf("the output format must be simple or json, not %q", d.format)
	}
	return nil
}

// hasEntryFilter reports whether entries are filtered by index or key. Other records are then
// omitted.
func (d *walDump) hasEntryFilter() bool {
	return d.from > 0 || d.to > 0 || d.key != "" || d.prefix != ""
}

func (d *walDump) includesType(kind string) bool {
	return len(d.types) == 0 || slices.Contains(d.types, kind)
}

// dumpRecord is one record, or one request of an entry, in JSON output.
type dumpRecord struct {
	File        string          `json:"file"`
	Offset      int64           `json:"offset"`
	Type        string          `json:"type"`
	Index       uint64          `json:"index,omitempty"`
	Term        uint64          `json:"term,omitempty"`
	Proposer    string          `json:"proposer,omitempty"` // a member's id
	Incarnation uint64          `json:"incarnation,omitempty"`
	Sequence    uint64          `json:"sequence,omitempty"`
	User        string          `json:"user,omitempty"`
	Request     json.RawMessage `json:"request,omitempty"`
	Text        string          `json:"text,omitempty"` // if it is not a request
}

func (d *walDump) visitRecord(r wal.Record) error {
	rec := dumpRecord{File: r.File, Offset: r.Offset, Type: r.Kind, Text: r.Text}
	if r.Entry == nil {
		if d.hasEntryFilter() || !d.includesType(r.Kind) {
			return nil
		}
		return d.printRecord(&rec, rec.Text)
	}
	rec.Index, rec.Term = r.Entry.GetIndex(), r.Entry.GetTerm()
	if rec.Index < d.from || d.to > 0 && rec.Index > d.to {
		return nil
	}
	e, err := node.DecodeEntry(r.Entry, format.Newest)
	rec.Text = ""
	switch {
	case err != nil:
		rec.Type, rec.Text = "unreadable", err.Error()
		return d.printRecord(&rec, rec.Text)
	case e == nil:
		rec.Type = typeEmpty
		return d.printNonKeyEntry(&rec, "no-op: a new leader's first entry, or a dropped change")
	}
	rec.Proposer = fmt.Sprintf("%x", e.Proposer)
	rec.Incarnation = e.Incarnation
	rec.Sequence = e.Sequence
	switch {
	case e.Raise != 0:
		rec.Type = typeRaise
		return d.printNonKeyEntry(&rec, fmt.Sprintf("raise the format version to %d", e.Raise))
	case e.Note != nil:
		rec.Type = typeBackup
		return d.printNonKeyEntry(&rec, e.Note.String())
	case e.Change != nil:
		rec.Type = typeMember
		return d.printNonKeyEntry(&rec, changeText(e.Change))
	}
	if e.Gap != (logentry.Gap{}) {
		rec.Type = typeGap
		text := fmt.Sprintf("skip to revision %d, if at revision %d", e.Gap.Next, e.Gap.Last)
		if err := d.printNonKeyEntry(&rec, text); err != nil {
			return err
		}
		rec.Text = ""
	}
	return d.printRequests(&rec, e)
}

// printNonKeyEntry prints an entry that accesses no key.
func (d *walDump) printNonKeyEntry(rec *dumpRecord, text string) error {
	if d.key != "" || d.prefix != "" || !d.includesType(rec.Type) {
		return nil
	}
	rec.Text = text
	return d.printRecord(rec, text)
}

// printRequests prints the requests of a batch.
func (d *walDump) printRequests(rec *dumpRecord, e *logentry.Proposal) error {
	callers := e.Callers
	callerRequests := uint64(0)
	for _, r := range e.Requests {
		rec.User = ""
		if len(callers) > 0 {
			rec.User = callers[0].User
			callerRequests++
			if callerRequests == callers[0].Requests {
				callers, callerRequests = callers[1:], 0
			}
		}
		if f := logentry.FollowOf(r); f != nil {
			if err := d.printFollow(*rec, f); err != nil {
				return err
			}
			continue
		}
		name, msg := requestOperation(r)
		rec.Type = name
		if msg == nil || !d.includesType(name) || !d.matchesKeyFilter(msg) {
			continue
		}
		msg = redact(msg)
		if d.json != nil {
			var err error
			rec.Request, err = (protojson.MarshalOptions{UseProtoNames: true}).Marshal(msg)
			if err != nil {
				return err
			}
		}
		text := observed.FormatMessage(msg)
		if rec.User != "" {
			text += " (by " + rec.User + ")"
		}
		if err := d.printRecord(rec, text); err != nil {
			return err
		}
	}
	return nil
}

// printFollow prints a shadow's request. Key filters match the keys that it changes.
func (d *walDump) printFollow(rec dumpRecord, f *logentry.Follow) error {
	matches := d.key == "" && d.prefix == "" ||
		slices.ContainsFunc(f.Changes.List, func(c logentry.Followed) bool {
			return d.matchesKeyFilter(&pb.PutRequest{Key: c.Key})
		})
	if !matches || !d.includesType(typeFollow) {
		return nil
	}
	rec.Type, rec.Request, rec.Text = typeFollow, nil, show.Plain(f.String())
	if rec.User != "" {
		return d.printRecord(&rec, rec.Text+" (by "+rec.User+")")
	}
	return d.printRecord(&rec, rec.Text)
}

// requestOperation returns the type and message of a request's operation.
func requestOperation(r *pb.InternalRaftRequest) (name string, msg proto.Message) {
	fields := r.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		// AuthEnable carries its token key in a second field.
		if f.Message() == nil || f.Name() == "header" || !r.ProtoReflect().Has(f) || r.AuthEnable != nil && f.Name() == "authenticate" {
			continue
		}
		return typeOf(f), r.ProtoReflect().Get(f).Message().Interface()
	}
	return typeEmpty, nil
}

// redact removes passwords, their hashes and token keys.
func redact(msg proto.Message) proto.Message {
	switch r := msg.(type) {
	case *pb.AuthUserAddRequest:
		r = proto.CloneOf(r)
		r.Password = ""
		r.HashedPassword = ""
		return r
	case *pb.AuthUserChangePasswordRequest:
		r = proto.CloneOf(r)
		r.Password = ""
		r.HashedPassword = ""
		return r
	case *pb.InternalAuthenticateRequest:
		return &pb.InternalAuthenticateRequest{Name: r.GetName()}
	}
	return msg
}

func changeText(c *logentry.MemberChange) string {
	m := &c.Member
	switch c.Kind {
	case logentry.AddVoter:
		return fmt.Sprintf("add member %x %s at %s", m.ID, show.Plain(m.Name), strings.Join(m.PeerURLs, ","))
	case logentry.AddLearner:
		return fmt.Sprintf("add learner %x %s at %s", m.ID, show.Plain(m.Name), strings.Join(m.PeerURLs, ","))
	case logentry.Promote:
		return fmt.Sprintf("promote member %x", m.ID)
	case logentry.Remove:
		return fmt.Sprintf("remove member %x", m.ID)
	case logentry.Bootstrap:
		if m.Disk == 0 {
			return fmt.Sprintf("bootstrap without member %x", m.ID)
		}
		return fmt.Sprintf("bootstrap member %x on disk %x", m.ID, m.Disk)
	case logentry.Admit:
		return fmt.Sprintf("admit member %x on disk %x", m.ID, m.Disk)
	case logentry.Activate:
		return fmt.Sprintf("activate voter %x", m.ID)
	case logentry.Replace:
		return fmt.Sprintf("replace member %x by %x at %s", m.Replaces, m.ID,
			strings.Join(m.PeerURLs, ","))
	}
	return fmt.Sprintf("member %x is at %s", m.ID, strings.Join(m.PeerURLs, ","))
}

// matchesKeyFilter reports whether a request matches --key or --prefix.
func (d *walDump) matchesKeyFilter(msg proto.Message) bool {
	switch {
	case d.key != "":
		return touchesRange(msg, []byte(d.key), nil)
	case d.prefix != "":
		return touchesRange(msg, []byte(d.prefix), prefixEnd([]byte(d.prefix)))
	}
	return true
}

// prefixEnd returns the range end for a prefix, or "\x00" if the range is unbounded.
func prefixEnd(prefix []byte) []byte {
	end := slices.Clone(prefix)
	for i := len(end) - 1; i >= 0; i-- {
		if end[i] < 0xff {
			end[i]++
			return end[:i+1]
		}
	}
	return []byte{0}
}

// touchesRange reports whether a request, or a part of one, accesses a range. key and end have the
// meaning that they have in a RangeRequest.
func touchesRange(m proto.Message, key, end []byte) bool {
	if ranged, ok := m.(interface {
		GetKey() []byte
		GetRangeEnd() []byte
	}); ok {
		return overlap(ranged.GetKey(), ranged.GetRangeEnd(), key, end)
	}
	switch r := m.(type) {
	case *pb.PutRequest:
		return overlap(r.GetKey(), nil, key, end)
	case *pb.RequestOp:
		for _, op := range []proto.Message{r.GetRequestPut(), r.GetRequestRange(), r.GetRequestDeleteRange(), r.GetRequestTxn()} {
			if op.ProtoReflect().IsValid() && touchesRange(op, key, end) {
				return true
			}
		}
	case *pb.TxnRequest:
		return slices.ContainsFunc(r.GetCompare(), func(c *pb.Compare) bool { return touchesRange(c, key, end) }) ||
			slices.ContainsFunc(slices.Concat(r.GetSuccess(), r.GetFailure()), func(o *pb.RequestOp) bool { return touchesRange(o, key, end) })
	}
	return false
}

func overlap(a, aEnd, b, bEnd []byte) bool { return !endsBefore(a, aEnd, b) && !endsBefore(b, bEnd, a) }

// endsBefore reports whether a range ends before key.
func endsBefore(start, end, key []byte) bool {
	switch {
	case len(end) == 0:
		return bytes.Compare(start, key) < 0
	case len(end) == 1 && end[0] == 0:
		return false
	}
	return bytes.Compare(end, key) <= 0
}

// printRecord escapes the whole text, as any field of a request may come from a client.
func (d *walDump) printRecord(rec *dumpRecord, text string) error {
	if d.json != nil {
		return d.json.Encode(rec)
	}
	if rec.File != d.lastFile {
		d.lastFile = rec.File
		fmt.Fprintf(d.out, "%s\n", rec.File)
	}
	position := rec.Type
	if rec.Index > 0 {
		position = fmt.Sprintf("%d/%d", rec.Index, rec.Term)
	}
	_, err := fmt.Fprintf(d.out, "  %-12s %s\n", position, show.Plain(text))
	return err
}

func (d *walDump) reportDamage(c *wal.CorruptError, _ bool) {
	d.damages++
	if d.json != nil {
		// After an error, the next write fails too, and reports it.
		_ = d.json.Encode(dumpRecord{File: c.File, Offset: c.Offset, Type: "damaged", Text: c.Reason})
		return
	}
	fmt.Fprintf(d.out, "DAMAGED: %s at offset %d: %s\n", c.File, c.Offset, c.Reason)
	d.lastFile = ""
}

// printEnd prints where the WAL ends, and why.
func (d *walDump) printEnd(summary *wal.Summary) error {
	if summary != nil {
		reason := "nothing was written after it"
		if summary.TornBytes > 0 {
			reason = fmt.Sprintf("a write of %d bytes after it is torn, and was never acknowledged", summary.TornBytes)
		}
		end := dumpRecord{File: summary.Stop.File, Offset: summary.Stop.Offset, Type: "end", Index: summary.LastIndex, Term: summary.LastTerm, Text: reason}
		if d.json != nil {
			if err := d.json.Encode(end); err != nil {
				return err
			}
		} else {
			fmt.Fprintf(d.out, "The log ends with entry %d of term %d, at offset %d of %s: %s.\n", end.Index, end.Term, end.Offset, end.File, reason)
		}
	}
	if d.damages > 0 {
		return exitCodeError{exitDamaged, errors.New("the WAL is corrupt")}
	}
	return nil
}
