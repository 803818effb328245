package boot

import (
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/sim/world"
)

const claimedID = 2

// claimedStart is the start of a member that has taken its id, and has no log yet.
func claimedStart(t *testing.T, peers Others) *Start {
	t.Helper()
	tree := world.New(1, nil).AddHost(1, 0).Tree()
	free := datadir.Options{Lock: func(string) error { return nil },
		Unlock: func() error { return nil }}
	s := &Start{FileSystem: tree, Peers: peers, Logger: &twoPeers{}, CloseDir: free.Unlock,
		OpenDir: func() (*datadir.Dir, error) { return datadir.Open(tree, "/data", free) },
		Flags: Flags{Name: "e", DataDir: "/data", RepairFromPeers: true, JoinExisting: true,
			InitialCluster: "a=http://a:1,b=http://b:1,e=http://e:1"}}
	if err := s.open(); err != nil {
		t.Fatal(err)
	}
	who := Identity{Self: claimedID, Cluster: 7}
	if err := WriteIdentity(tree, s.Dir.Notes(), who); err != nil {
		t.Fatal(err)
	}
	return s
}

// goneAfterAnswer is a cluster whose peer a lags for good. Peer b lags too, catches up to answer
// one request for a repair, and is then unreachable.
type goneAfterAnswer struct {
	twoPeers
	answered bool
}

func (p *goneAfterAnswer) FetchMemberList(url string) (uint64, []*pb.Member, error) {
	if p.answered && url != "http://a:1" {
		return 0, nil, errors.New("connection refused")
	}
	return 7, []*pb.Member{p.stale}, nil
}

func (p *goneAfterAnswer) RequestReplacement(
	url string, _ uint64, _ port.MemberID, _ ReplacementRequest,
) (string, error) {
	if url == "http://a:1" || p.answered {
		return "no leader", nil
	}
	p.answered = true
	return call.ErrRemovedBefore.Error(), nil
}

// The operator has removed member 1, and added this one at its address.
func TestRepair_APredecessorsRemovalIsNotItsOwn(t *testing.T) {
	urls := []string{"http://e:1"}
	predecessor := &pb.Member{ID: 1, Name: "e", PeerURLs: urls, ClientURLs: urls}
	s := claimedStart(t, &goneAfterAnswer{twoPeers: twoPeers{stale: predecessor}})
	if _, err := s.Begin(nil); errors.Is(err, call.ErrRemovedBefore) {
		t.Errorf("member %d was not removed, but: %v", claimedID, err)
	}
}
