package node

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// Tests of node/offline need disks that members have written, and start members on what it writes.
// That package imports this one, so they are in package node_test (offline_*_test.go). This file
// gives them the cluster of cluster_test.go.

type (
	Cluster    = cluster
	TestMember = testMember
)

const NoteEvery, WriteNotesEvery = storage.TimelineInterval, storage.TimelineFlushInterval

var (
	NewCluster, NewSeats              = newCluster, newSeats
	PastConfig, SmallFiles, Outsiding = pastConfig, smallFiles, outsiding
	Put, PutValue, FlipByte, Harms    = put, putValue, flipByte, harms
)

// These are node/offline's, for tests that look into a restored member. Package node_test sets them.
var (
	WithColdValue, SpoilCold, PutIf = withColdValue, spoilCold, putIf
	BeginWith                       func(*statemachine.Imported, []core.Peer)
	WriteBeginning                  func(core.Config, Ports, func(store.External) (*statemachine.Machine, error)) error
)

func (c *cluster) Config() *core.Config                    { return &c.config }
func (c *cluster) Seats() []*testMember                    { return c.members }
func (c *cluster) TestMember(id port.MemberID) *testMember { return c.testMember(id) }
func (c *cluster) Elect(id port.MemberID) *testMember      { return c.elect(id) }
func (c *cluster) Leader() *testMember                     { return c.leader() }
func (c *cluster) Run(d time.Duration)                     { c.run(d) }
func (c *cluster) Until(what string, so func() bool)       { c.until(what, so) }
func (c *cluster) Filled(n int)                            { c.filled(n) }
func (c *cluster) AddMember() *testMember                  { return c.addMember() }

func (s *testMember) T() *testing.T                { return s.c.t }
func (s *testMember) Cluster() *cluster            { return s.c }
func (s *testMember) Config() core.Config          { return s.config() }
func (s *testMember) Ports() Ports                 { return s.ports() }
func (s *testMember) Member() *Member              { return s.member }
func (s *testMember) View() *statemachine.View     { return s.member.machine.Published() }
func (s *testMember) Peers() []port.Peer           { return s.peers }
func (s *testMember) Failure() error               { return s.failed }
func (s *testMember) Disk() *world.Disk            { return s.disk }
func (s *testMember) SetDisk(d *world.Disk)        { s.disk = d }
func (s *testMember) SetKnown(v format.Version)    { s.known = v }
func (s *testMember) Names(prefix string) []string { return s.names(prefix) }
func (s *testMember) Open()                        { s.open() }
func (s *testMember) Kill()                        { s.kill() }
func (s *testMember) Turn(do func())               { s.turn(do) }
func (s *testMember) Raised() *testMember          { return s.raised() }
func (s *testMember) AddLearner() *testMember      { return s.addLearner() }
func (s *testMember) Holds(key string) bool        { return s.holds(key) }
func (s *testMember) Unreadable(n int) []int       { return s.unreadable(n) }
func (s *testMember) PutK(value string) int64      { return s.putK(value) }
func (s *testMember) PutLarge(round, n int)        { s.putLarge(round, n) }
func (s *testMember) ThinOut(n int)                { s.thinOut(n) }

func (s *testMember) Propose(r *pb.InternalRaftRequest)            { s.propose(r) }
func (s *testMember) Apply(r *pb.InternalRaftRequest) core.Applied { return s.apply(r) }

func (s *testMember) Changed(kind logentry.MemberChangeKind, id port.MemberID) {
	s.changed(kind, id)
}

// Change begins a change of the members. come says whether it is answered.
func (s *testMember) Change(kind logentry.MemberChangeKind, id port.MemberID) (come func() bool) {
	return s.change(kind, id).come
}

// RenewSnapshot has the member write its snapshot anew, and waits for that.
func (s *testMember) RenewSnapshot() {
	s.turn(s.member.storage.RenewSnapshot)
	s.c.until("it has saved", func() bool { return !s.member.storage.Saving() })
}

var NewHeldCluster = newHeldCluster
