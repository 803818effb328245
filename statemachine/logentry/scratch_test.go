package logentry

import (
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine/format"
)

func TestScratch_LeavesNothingOfOneProposalInTheNext(t *testing.T) {
	kinds := []*pb.InternalRaftRequest{
		{Put: &pb.PutRequest{Key: []byte("a"), Value: []byte("1"), Lease: 7, PrevKv: true}},
		{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 7}},
		{Put: &pb.PutRequest{Key: []byte("b")}},
	}
	same := func(a, b *pb.InternalRaftRequest) bool { return proto.Equal(a, b) }
	var s Scratch
	for round, n := range []int{1, 3, 2, maxScratchLen.Get() + 100, 5, 1, 4} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			e := &Proposal{Origin: Origin{Proposer: 1, Incarnation: 1, Sequence: 1}}
			for i := range n {
				e.Requests = append(e.Requests, kinds[(round+i)%len(kinds)])
			}
			got, err := s.Decode(e.Encode(format.Newest), format.Newest)
			if err != nil || !slices.EqualFunc(got.Requests, e.Requests, same) {
				t.Errorf("the requests are not those that were encoded: %v", err)
			}
		})
	}
}
