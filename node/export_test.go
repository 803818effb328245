package node

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/internal/storage"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// Tests of node/offline need disks that members have written, and start members on what it writes.
// That package imports this one, so they are in package node_test (offline_*_test.go). This file
// gives them the cluster of cluster_test.go.

type (
	Cluster = cluster
	Seat    = seat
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
	BeginWith                       func(*statemachine.Imported, []Peer)
	WriteBeginning                  func(Config, Ports, func(statemachine.Outside) (*statemachine.Machine, error)) error
)

func (c *cluster) Config() *Config                   { return &c.config }
func (c *cluster) Seats() []*seat                    { return c.seats }
func (c *cluster) Seat(id port.MemberID) *seat       { return c.seat(id) }
func (c *cluster) Elect(id port.MemberID) *seat      { return c.elect(id) }
func (c *cluster) Leader() *seat                     { return c.leader() }
func (c *cluster) Run(d time.Duration)               { c.run(d) }
func (c *cluster) Until(what string, so func() bool) { c.until(what, so) }
func (c *cluster) Filled(n int)                      { c.filled(n) }
func (c *cluster) AddSeat() *seat                    { return c.addSeat() }

func (s *seat) T() *testing.T                { return s.c.t }
func (s *seat) Cluster() *cluster            { return s.c }
func (s *seat) Config() Config               { return s.config() }
func (s *seat) Ports() Ports                 { return s.ports() }
func (s *seat) Member() *Member              { return s.member }
func (s *seat) View() *statemachine.View     { return s.member.machine.Published() }
func (s *seat) Peers() []port.Peer           { return s.peers }
func (s *seat) Failure() error               { return s.failed }
func (s *seat) Disk() *world.Disk            { return s.disk }
func (s *seat) SetDisk(d *world.Disk)        { s.disk = d }
func (s *seat) SetKnown(v format.Version)    { s.known = v }
func (s *seat) Names(prefix string) []string { return s.names(prefix) }
func (s *seat) Open()                        { s.open() }
func (s *seat) Kill()                        { s.kill() }
func (s *seat) Turn(do func())               { s.turn(do) }
func (s *seat) Raised() *seat                { return s.raised() }
func (s *seat) AddLearner() *seat            { return s.addLearner() }
func (s *seat) Holds(key string) bool        { return s.holds(key) }
func (s *seat) Unreadable(n int) []int       { return s.unreadable(n) }
func (s *seat) PutK(value string) int64      { return s.putK(value) }
func (s *seat) PutLarge(round, n int)        { s.putLarge(round, n) }
func (s *seat) ThinOut(n int)                { s.thinOut(n) }

func (s *seat) Propose(r *pb.InternalRaftRequest)       { s.propose(r) }
func (s *seat) Apply(r *pb.InternalRaftRequest) Applied { return s.apply(r) }

func (s *seat) Changed(kind statemachine.MemberChangeKind, id port.MemberID) { s.changed(kind, id) }

// Change begins a change of the members. come says whether it is answered.
func (s *seat) Change(kind statemachine.MemberChangeKind, id port.MemberID) (come func() bool) {
	return s.change(kind, id).come
}

// RenewSnapshot has the member write its snapshot anew, and waits for that.
func (s *seat) RenewSnapshot() {
	s.turn(s.member.storage.RenewSnapshot)
	s.c.until("it has saved", func() bool { return !s.member.storage.Saving() })
}
