package etcddb_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// store is a state machine that is given requests. Its chance comes from a seed.
type store struct {
	*statemachine.Machine
	t      testing.TB
	chance *rand.Rand
	made   int // names
}

// newStore makes a store of a cluster of three members.
func newStore(t testing.TB, seed uint64) *store {
	t.Helper()
	s := &store{Machine: statemachine.New(), t: t, chance: rand.New(rand.NewPCG(seed, 0))}
	for i := range uint64(3) {
		s.apply(&logentry.Proposal{Change: &logentry.MemberChange{Kind: logentry.AddVoter, Member: logentry.MemberInfo{
			ID: 0x1f000000000000 >> (4 * i), Name: fmt.Sprint("m", i), PeerURLs: []string{fmt.Sprintf("http://127.0.0.1:%d", i+1)},
			ClientURLs: []string{"http://127.0.0.1:7"}}}})
	}
	s.apply(&logentry.Proposal{Origin: s.origin(), Raise: format.ProposalHeaders})
	s.apply(&logentry.Proposal{Origin: s.origin(), Raise: format.Users})
	return s
}

// origin is that of the next entry.
func (s *store) origin() logentry.Origin {
	index, _ := s.Applied()
	return logentry.Origin{Proposer: 0x1f000000000000, Incarnation: 1, Sequence: index + 1}
}

func (s *store) apply(e *logentry.Proposal) []statemachine.Result {
	s.t.Helper()
	index, _ := s.Applied()
	results, fresh := s.Apply(index+1, 1, e, true)
	if !fresh {
		s.t.Fatalf("entry %d had no effect", index+1)
	}
	return results
}

// do makes a request of the member's own. Some are refused, such as one for a lease that is not there.
func (s *store) do(r *pb.InternalRaftRequest) error {
	s.t.Helper()
	statemachine.MemberCaller.Sign(r)
	return s.apply(logentry.NewBatch(s.origin(), []*pb.InternalRaftRequest{r}))[0].Err
}

func (s *store) must(r *pb.InternalRaftRequest) {
	s.t.Helper()
	if err := s.do(r); err != nil {
		s.t.Fatalf("%v: %v", r, err)
	}
}

func (s *store) put(key string, value []byte) {
	s.t.Helper()
	s.must(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: value}})
}

func (s *store) addRole(name string) {
	s.t.Helper()
	s.must(&pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: name}})
}

func (s *store) key() []byte   { return fmt.Append(nil, "k", s.chance.IntN(30)) }
func (s *store) lease() int64  { return int64(s.chance.IntN(9)) - 4 }
func (s *store) name() string  { s.made++; return fmt.Sprint("n", s.made*7919%1000, "-", s.made) }
func (s *store) value() []byte { return bytes.Repeat([]byte{'v'}, s.chance.IntN(300)) }

// anything makes n requests of all kinds that leave something in the state.
func (s *store) anything(n int) {
	s.t.Helper()
	for range n {
		key := s.key()
		switch s.chance.IntN(16) {
		default:
			_ = s.do(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: key, Value: s.value(), Lease: s.lease()}})
		case 0, 1:
			s.must(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: key, RangeEnd: append(bytes.Clone(key), 'x')}})
		case 2, 3:
			_ = s.do(&pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{
				{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: s.value()}}},
				{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: append(key, 0), RangeEnd: []byte("k2")}}},
				{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("z"), Value: s.value()}}},
			}}})
		case 4, 5:
			_ = s.do(&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: s.lease(), TTL: 60}})
		case 6:
			_ = s.do(&pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: s.lease()}})
		case 7:
			if s.chance.IntN(4) == 0 {
				low := max(s.CompactRevision(), 0)
				_ = s.do(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: low + s.chance.Int64N(s.Revision()-low+1)}})
			}
		case 8:
			s.change()
		}
	}
}

// change makes a change that is rare.
func (s *store) change() {
	name := s.name()
	switch s.chance.IntN(6) {
	case 0:
		s.must(&pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 7, Alarm: pb.AlarmType_NOSPACE}})
		if s.chance.IntN(9) > 0 {
			s.must(&pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: 7, Alarm: pb.AlarmType_NOSPACE}})
		}
	case 1:
		s.addRole(name)
		s.must(&pb.InternalRaftRequest{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{
			Name: name, Perm: &authpb.Permission{PermType: authpb.Permission_WRITE, Key: s.key(), RangeEnd: []byte{0}}}})
	case 2:
		s.must(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: name, HashedPassword: "$2a$"}})
		s.must(&pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: name, Role: "root"}})
	case 3:
		_ = s.do(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root", Options: &authpb.UserAddOptions{NoPassword: true}}})
		s.must(&pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}})
		s.must(&pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{}})
	case 4:
		s.must(&pb.InternalRaftRequest{LeaseCheckpoint: &pb.LeaseCheckpointRequest{
			Checkpoints: []*pb.LeaseCheckpoint{{ID: s.lease(), Remaining_TTL: 30}}}})
	case 5:
		if s.chance.IntN(5) == 0 {
			s.apply(logentry.NewChange(s.origin(), &logentry.MemberChange{
				Kind: logentry.Remove, By: statemachine.MemberCaller, Member: logentry.MemberInfo{ID: 0x1f000000000000 >> 8}}, s.Format()))
		}
	}
}

// newKey has tokens signed with another key, as backups have none.
func newKey(with *statemachine.Imported) error {
	with.Auth.TokenKey = []byte("another")
	return nil
}

func compact(s *store, revision int64) {
	s.t.Helper()
	s.must(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: revision}})
}
