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
	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/netio/atrest"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

func walCommand(p *printing) *cobra.Command {
	c := &cobra.Command{Use: "wal", Short: "Inspect the write-ahead log (WAL)"}
	c.AddCommand(walDumpCommand(p))
	return c
}

func walDumpCommand(p *printing) *cobra.Command {
	d := &walDump{printing: p}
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
			if err := d.check(); err != nil {
				return failure{exitBadArgs, err}
			}
			about, err := atrest.ExamineLog(dataDir, walDir, wal.Examination{Visit: d.record, Damaged: d.damage})
			if err != nil {
				return err
			}
			return d.end(about)
		},
	}
	dataDirFlag(c, &dataDir)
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

// walDump shows the records of a log.
type walDump struct {
	*printing
	from, to    uint64
	types       []string
	key, prefix string
	json        *json.Encoder // nil: lines for people
	file        string        // of the record before
	damages     int
}

// Types that are none of a request's.
const (
	typeMember = "member"
	typeRaise  = "raise"
	typeBackup = "backup"
	typeFollow = "follow"
	typeEmpty  = "empty"
)

// typesOfAll are all types that there are.
func typesOfAll() []string {
	all := []string{typeMember, typeRaise, typeBackup, typeFollow, typeEmpty, "header", "snapshot", "hardstate", "start", "settled"}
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

func (d *walDump) check() error {
	known := typesOfAll()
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

// filtered says that only some entries are to be seen, so that other records would only be in the way.
func (d *walDump) filtered() bool { return d.from > 0 || d.to > 0 || d.key != "" || d.prefix != "" }

func (d *walDump) wants(kind string) bool { return len(d.types) == 0 || slices.Contains(d.types, kind) }

// shown is one record, or one request of an entry, as JSON has it.
type shown struct {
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
	Text        string          `json:"text,omitempty"` // of what is no request
}

func (d *walDump) record(r wal.Record) error {
	s := shown{File: r.File, Offset: r.Offset, Type: r.Kind, Text: r.Text}
	if r.Entry == nil {
		if d.filtered() || !d.wants(r.Kind) {
			return nil
		}
		return d.tell(&s, s.Text)
	}
	if s.Index, s.Term = r.Entry.GetIndex(), r.Entry.GetTerm(); s.Index < d.from || d.to > 0 && s.Index > d.to {
		return nil
	}
	e, err := node.DecodeEntry(r.Entry, format.Newest)
	s.Text = ""
	switch {
	case err != nil:
		s.Type, s.Text = "unreadable", err.Error()
		return d.tell(&s, s.Text)
	case e == nil:
		s.Type = typeEmpty
		return d.other(&s, "nothing: a leader begins its term, or a change was given up")
	}
	s.Proposer, s.Incarnation, s.Sequence = fmt.Sprintf("%x", e.Proposer), e.Incarnation, e.Sequence
	switch {
	case e.Raise != 0:
		s.Type = typeRaise
		return d.other(&s, fmt.Sprintf("raise the format version to %d", e.Raise))
	case e.Note != nil:
		s.Type = typeBackup
		return d.other(&s, e.Note.String())
	case e.Change != nil:
		s.Type = typeMember
		return d.other(&s, changeText(e.Change))
	}
	return d.requests(&s, e)
}

// other shows an entry that is about no key.
func (d *walDump) other(s *shown, text string) error {
	if d.key != "" || d.prefix != "" || !d.wants(s.Type) {
		return nil
	}
	s.Text = text
	return d.tell(s, text)
}

// requests shows those of a batch.
func (d *walDump) requests(s *shown, e *statemachine.Envelope) error {
	callers := e.Callers
	used := uint64(0)
	for _, r := range e.Requests {
		s.User = ""
		if len(callers) > 0 {
			s.User = callers[0].User
			if used++; used == callers[0].Requests {
				callers, used = callers[1:], 0
			}
		}
		if f := statemachine.FollowOf(r); f != nil {
			if err := d.follow(*s, f); err != nil {
				return err
			}
			continue
		}
		name, one := operation(r)
		s.Type = name
		if one == nil || !d.wants(name) || !d.about(one) {
			continue
		}
		one = withoutSecrets(one)
		if d.json != nil {
			var err error
			if s.Request, err = (protojson.MarshalOptions{UseProtoNames: true}).Marshal(one); err != nil {
				return err
			}
		}
		text := linearizability.Text(one)
		if s.User != "" {
			text += " (by " + s.User + ")"
		}
		if err := d.tell(s, text); err != nil {
			return err
		}
	}
	return nil
}

// follow shows a request about a shadow. It is about the keys that it changes.
func (d *walDump) follow(s shown, f *statemachine.Follow) error {
	about := d.key == "" && d.prefix == "" ||
		slices.ContainsFunc(f.Changes.List, func(c statemachine.Followed) bool {
			return d.about(&pb.PutRequest{Key: c.Key})
		})
	if !about || !d.wants(typeFollow) {
		return nil
	}
	s.Type, s.Request, s.Text = typeFollow, nil, show.Plain(f.String())
	if s.User != "" {
		return d.tell(&s, s.Text+" (by "+s.User+")")
	}
	return d.tell(&s, s.Text)
}

// operation finds what a request of the log asks for.
func operation(r *pb.InternalRaftRequest) (name string, one proto.Message) {
	fields := r.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		// What authentication is switched on with travels in a second field.
		if f.Message() == nil || f.Name() == "header" || !r.ProtoReflect().Has(f) || r.AuthEnable != nil && f.Name() == "authenticate" {
			continue
		}
		return typeOf(f), r.ProtoReflect().Get(f).Message().Interface()
	}
	return typeEmpty, nil
}

// withoutSecrets leaves out what lets somebody in.
func withoutSecrets(one proto.Message) proto.Message {
	switch r := one.(type) {
	case *pb.AuthUserAddRequest:
		r = proto.CloneOf(r)
		r.Password, r.HashedPassword = "", ""
		return r
	case *pb.AuthUserChangePasswordRequest:
		r = proto.CloneOf(r)
		r.Password, r.HashedPassword = "", ""
		return r
	case *pb.InternalAuthenticateRequest:
		return &pb.InternalAuthenticateRequest{Name: r.GetName()}
	}
	return one
}

func changeText(c *statemachine.MemberChange) string {
	m := &c.Member
	switch c.Kind {
	case statemachine.AddVoter:
		return fmt.Sprintf("add member %x %s at %s", m.ID, show.Plain(m.Name), strings.Join(m.PeerURLs, ","))
	case statemachine.AddLearner:
		return fmt.Sprintf("add learner %x %s at %s", m.ID, show.Plain(m.Name), strings.Join(m.PeerURLs, ","))
	case statemachine.Promote:
		return fmt.Sprintf("promote member %x", m.ID)
	case statemachine.Remove:
		return fmt.Sprintf("remove member %x", m.ID)
	case statemachine.Bootstrap:
		if m.Disk == 0 {
			return fmt.Sprintf("bootstrap without member %x", m.ID)
		}
		return fmt.Sprintf("bootstrap member %x on disk %x", m.ID, m.Disk)
	case statemachine.Admit:
		return fmt.Sprintf("admit member %x on disk %x", m.ID, m.Disk)
	case statemachine.Activate:
		return fmt.Sprintf("activate voter %x", m.ID)
	case statemachine.Replace:
		return fmt.Sprintf("replace member %x by %x at %s", m.Replaces, m.ID,
			strings.Join(m.PeerURLs, ","))
	}
	return fmt.Sprintf("member %x is at %s", m.ID, strings.Join(m.PeerURLs, ","))
}

// about says whether a request is about a key that is looked for.
func (d *walDump) about(one proto.Message) bool {
	switch {
	case d.key != "":
		return touches(one, []byte(d.key), nil)
	case d.prefix != "":
		return touches(one, []byte(d.prefix), behind([]byte(d.prefix)))
	}
	return true
}

// behind is the first key after all those with a prefix; a zero byte alone: there is none.
func behind(prefix []byte) []byte {
	end := slices.Clone(prefix)
	for i := len(end) - 1; i >= 0; i-- {
		if end[i] < 0xff {
			end[i]++
			return end[:i+1]
		}
	}
	return []byte{0}
}

// touches says whether a request, or a part of one, names a key of a range. Ranges are written as in requests.
func touches(m proto.Message, key, end []byte) bool {
	if named, ok := m.(interface {
		GetKey() []byte
		GetRangeEnd() []byte
	}); ok {
		return overlap(named.GetKey(), named.GetRangeEnd(), key, end)
	}
	switch r := m.(type) {
	case *pb.PutRequest:
		return overlap(r.GetKey(), nil, key, end)
	case *pb.RequestOp:
		for _, one := range []proto.Message{r.GetRequestPut(), r.GetRequestRange(), r.GetRequestDeleteRange(), r.GetRequestTxn()} {
			if one.ProtoReflect().IsValid() && touches(one, key, end) {
				return true
			}
		}
	case *pb.TxnRequest:
		return slices.ContainsFunc(r.GetCompare(), func(c *pb.Compare) bool { return touches(c, key, end) }) ||
			slices.ContainsFunc(slices.Concat(r.GetSuccess(), r.GetFailure()), func(o *pb.RequestOp) bool { return touches(o, key, end) })
	}
	return false
}

func overlap(a, aEnd, b, bEnd []byte) bool { return !before(a, aEnd, b) && !before(b, bEnd, a) }

// before says whether a range ends before a key.
func before(from, end, key []byte) bool {
	switch {
	case len(end) == 0:
		return bytes.Compare(from, key) < 0
	case len(end) == 1 && end[0] == 0:
		return false
	}
	return bytes.Compare(end, key) <= 0
}

// tell writes one record.
func (d *walDump) tell(s *shown, text string) error {
	if d.json != nil {
		return d.json.Encode(s)
	}
	if s.File != d.file {
		d.file = s.File
		fmt.Fprintf(d.out, "%s\n", s.File)
	}
	place := s.Type
	if s.Index > 0 {
		place = fmt.Sprintf("%d/%d", s.Index, s.Term)
	}
	_, err := fmt.Fprintf(d.out, "  %-12s %s\n", place, text)
	return err
}

func (d *walDump) damage(c *wal.CorruptError, _ bool) {
	d.damages++
	if d.json != nil {
		_ = d.json.Encode(shown{File: c.File, Offset: c.Offset, Type: "damaged", Text: c.Reason}) // the next record meets the error again
		return
	}
	fmt.Fprintf(d.out, "DAMAGED: %s at offset %d: %s\n", c.File, c.Offset, c.Reason)
	d.file = ""
}

// end says where the log ends, and why there.
func (d *walDump) end(about *wal.Summary) error {
	if about != nil {
		why := "nothing was written after it"
		if about.TornBytes > 0 {
			why = fmt.Sprintf("a write of %d bytes after it was not finished, and nobody was told of it", about.TornBytes)
		}
		end := shown{File: about.Stop.File, Offset: about.Stop.Offset, Type: "end", Index: about.LastIndex, Term: about.LastTerm, Text: why}
		if d.json != nil {
			if err := d.json.Encode(end); err != nil {
				return err
			}
		} else {
			fmt.Fprintf(d.out, "The log ends with entry %d of term %d, at offset %d of %s: %s.\n", end.Index, end.Term, end.Offset, end.File, why)
		}
	}
	if d.damages > 0 {
		return failure{exitDamaged, errors.New("the WAL is corrupt")}
	}
	return nil
}
