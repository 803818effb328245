package statemachine

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/internal/inspect"
	"github.com/detcd/detcd/statemachine/internal/mvcc"
	"github.com/detcd/detcd/statemachine/internal/table"
	"github.com/detcd/detcd/statemachine/store"
)

// Result is the outcome of a request: either Response, which is etcd's response message with only the revision in its header, or Err, which is the
// error for the client, a gRPC status from rpctypes.
type Result struct {
	Response proto.Message
	Err      error
	// Unread, unless nil, is what Response still lacks.
	Unread *Unread
}

// Machine is the replicated state and everything needed to change it. See the package comment.
type Machine struct {
	head
	keys *mvcc.Keyspace
	// store has the versions of keys. Only keys adds and removes versions; this package reads their
	// values, and moves them between memory and files.
	store *store.Store
	tables
	totals table.Totals // of the tables

	published     *View
	pinned        []*View // oldest first: the published view, and those in use at the last sweep
	pinnedAtSweep int
	changed       bool // anything, since the last Publish

	usage *inspect.UsageCache // belong to the readers, of all views

	outcomesBuf []bool // scratch of transactions
	unread      Unread // of the running request's answer
	valueErr    error  // see Undecided
	conflicts   []int  // see PutOff
	// maxRevision is the last revision that the running envelope may make, and unixMs its time.
	maxRevision, unixMs int64

	beforeCompaction func()
}

// BeforeCompaction has f called before each compaction that will be carried out. What the compaction hides can still be read with Changes then. f must
// not change the machine.
func (m *Machine) BeforeCompaction(f func()) { m.beforeCompaction = f }

// New is the state before the first entry: no key, no member, revision 1, the oldest format version.
func New() *Machine {
	m := newMachine()
	m.Publish()
	return m
}

// newMachine is New without a view.
func newMachine() *Machine {
	s := store.New()
	m := &Machine{
		head:    head{format: format.Oldest, auth: authHead{revision: 1}},
		keys:    mvcc.New(s),
		store:   s,
		changed: true,
		usage:   new(inspect.UsageCache),
	}
	m.tables = newTables(&m.totals)
	return m
}

// Applied is the last applied entry; 0, 0 before the first.
func (m *Machine) Applied() (index, term uint64) { return m.index, m.term }

// Revision is the main revision of the head.
func (m *Machine) Revision() int64 { return m.keys.Revision() }

// CompactRevision is the oldest revision that can be read; -1 (as etcd reports it) before the first compaction.
func (m *Machine) CompactRevision() int64 { return m.keys.CompactRevision() }

// advance notes that the entry at index is being applied. Entries come one by one, in order. Anything else is a bug of the caller, by which
// replicas would come to differ.
func (m *Machine) advance(index, term uint64) {
	if index != m.index+1 || term < m.term {
		panic(fmt.Sprintf("statemachine: entry %d of term %d applied after entry %d of term %d", index, term, m.index, m.term))
	}
	m.index, m.term = index, term
	m.changed = true
}
