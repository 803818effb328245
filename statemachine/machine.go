package statemachine

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/inspect"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/table"
)

// Result is the outcome of a request: either etcd's response message, with only the revision in its
// header, or a gRPC status error for the client.
type Result struct {
	Response proto.Message
	Err      error
	// Unread, if not nil, loads the values that Response still lacks.
	Unread *Unread
}

// Machine is the mutable replicated state. See the package comment.
type Machine struct {
	head
	keys *mvcc.Keyspace
	// store holds the versions of keys. Versions are added and removed only through m.keys. This
	// package reads their values, and moves them between memory and files.
	store *store.Store
	tables
	totals table.Totals // of the tables

	published     *View
	pinned        []*View // oldest first: the published view, and those in use at the last sweep
	pinnedAtSweep int
	changed       bool // since the last Publish

	// The readers of all views share these caches.
	usage  *inspect.UsageCache
	merged *grantCache

	outcomesBuf []bool // reused for txnRun.outcomes
	unread      Unread // of the running request's response
	valueErr    error  // see Undecided
	conflicts   []int  // see Deferred
	// maxRevision is the last revision that the running proposal may write, and unixMs its time.
	maxRevision, unixMs int64

	beforeCompaction func()
}

// BeforeCompaction sets a function to call before each successful compaction. It can still read the
// revisions to be compacted with Changes. It must not change the machine.
func (m *Machine) BeforeCompaction(f func()) { m.beforeCompaction = f }

// New returns the initial state: no keys or members, revision 1, and the oldest format version.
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
		merged:  new(grantCache),
	}
	m.tables = newTables(&m.totals)
	return m
}

// Applied returns the last applied entry, or 0, 0 before the first.
func (m *Machine) Applied() (index, term uint64) { return m.index, m.term }

// Revision returns the current revision.
func (m *Machine) Revision() int64 { return m.keys.Revision() }

// CompactRevision returns the oldest readable revision or, as in etcd, -1 before any compaction.
func (m *Machine) CompactRevision() int64 { return m.keys.CompactRevision() }

// advance sets the applied index. It panics on an entry out of order, which would make replicas
// diverge.
func (m *Machine) advance(index, term uint64) {
	if index != m.index+1 || term < m.term {
		panic(fmt.Sprintf("statemachine: entry %d of term %d applied after entry %d of term %d", index, term, m.index, m.term))
	}
	m.index = index
	m.term = term
	m.changed = true
}
