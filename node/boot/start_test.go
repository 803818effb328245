package boot

import (
	"errors"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
)

// A wiped initial member has an IDENTITY from its second start on, and still an empty WAL.
func TestBegin_ExistingNeverBootstraps(t *testing.T) {
	for existing, want := range map[bool]struct{ founding, joins int }{
		false: {founding: 3},
		true:  {joins: 2},
	} {
		host := world.New(1, nil).AddHost(1, 0)
		host.Begin()
		tree := host.Tree()
		unlocked := datadir.Options{Lock: func(string) error { return nil }}
		s := &Start{FileSystem: tree, Logger: &twoPeers{}, Peers: &twoPeers{awayUntil: 1},
			OpenDir: func() (*datadir.Dir, error) { return datadir.Open(tree, "/data", unlocked) },
			Flags: Flags{Name: "a", DataDir: "/data", AdvertisePeerURLs: []string{"http://a:1"},
				InitialCluster: "a=http://a:1,b=http://b:1,c=http://c:1"}}
		first, err := s.Begin(nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := WriteIdentity(tree, s.Dir.Notes(), first); err != nil {
			t.Fatal(err)
		}
		s.JoinExisting = existing
		who, err := s.Begin(nil)
		if err != nil || who.Self != first.Self || len(who.InitialMembers) != want.founding ||
			len(who.Joins) != want.joins {
			t.Errorf("existing=%v: the restart returns %+v, %v; want %+v", existing, who, err, want)
		}
	}
}

// listing is a cluster in which the peer at each URL lists a member id at e's address.
type listing struct {
	twoPeers
	ids  map[string]uint64
	name string // of that member, if it has started
}

func (l *listing) FetchMemberList(url string) (uint64, []*pb.Member, error) {
	members := []*pb.Member{{ID: l.ids[url], PeerURLs: []string{"http://e:1"}}}
	members[0].Name = l.name
	members[0].ClientURLs = strings.Fields(l.name)
	for peer := range l.ids {
		members = append(members, &pb.Member{PeerURLs: []string{peer}, ClientURLs: []string{peer}})
	}
	return 7, members, nil
}

func TestFindSuccessor_NeedsAMajority(t *testing.T) {
	const old = 2
	for atB, want := range map[uint64]bool{old: false, newID: true} {
		s := Start{Peers: &listing{ids: map[string]uint64{"http://a:1": newID, "http://b:1": atB}},
			Flags: Flags{Name: "e", InitialCluster: "a=http://a:1,b=http://b:1,e=http://e:1"}}
		who, err := s.findSuccessor(wal.Identity{Cluster: 7, Member: old})
		if err != nil || (who != nil) != want {
			t.Errorf("b lists member %d: got %+v, error %v", atB, who, err)
		}
	}
}

// The first start ended before it wrote IDENTITY. Now only a peer that lists the predecessor runs.
func TestBegin_AnInterruptedJoinKeepsItsID(t *testing.T) {
	host := world.New(1, nil).AddHost(1, 0)
	host.Begin()
	tree := host.Tree()
	peers := &listing{twoPeers{round: 1}, map[string]uint64{"http://a:1": 2}, "e"}
	unlocked := datadir.Options{Lock: func(string) error { return nil }}
	s := &Start{FileSystem: tree, Logger: peers, Peers: peers,
		OpenDir: func() (*datadir.Dir, error) { return datadir.Open(tree, "/data", unlocked) },
		Flags: Flags{Name: "e", DataDir: "/data", JoinExisting: true,
			InitialCluster: "a=http://a:1,e=http://e:1"}}
	if err := s.open(); err != nil {
		t.Fatal(err)
	}
	own := wal.Identity{Cluster: 7, Member: newID}
	log, _, err := wal.Open(tree.Disk(s.Dir.LogPath()), own, wal.Options{SegmentBytes: 1 << 16})
	if err != nil || log.Close() != nil {
		t.Fatal(err)
	}
	if who, err := s.Begin(nil); err != nil || who.Self != newID {
		t.Errorf("it is %+v: %v", who, err)
	}
}

// lists is a cluster in which the peer at each URL has its own member list.
type lists struct {
	twoPeers
	at    map[string][]*pb.Member
	asked []port.MemberID // to be replaced
}

func (l *lists) FetchMemberList(url string) (uint64, []*pb.Member, error) {
	return 7, l.at[url], nil
}

func (l *lists) RequestReplacement(
	_ string, _ uint64, old port.MemberID, _ ReplacementRequest,
) (string, error) {
	l.asked = append(l.asked, old)
	return "", errors.New("no response")
}

// Member 2 has moved from e's address, and a new member was added there. Peer b knows of neither.
func TestRepair_SparesAMemberThatHasMovedAway(t *testing.T) {
	started := func(id uint64, url string) *pb.Member {
		return &pb.Member{ID: id, Name: url, PeerURLs: []string{url}, ClientURLs: []string{url}}
	}
	a, b := started(3, "http://a:1"), started(4, "http://b:1")
	peers := &lists{twoPeers: twoPeers{round: 1}, at: map[string][]*pb.Member{
		"http://a:1": {a, b, started(2, "http://moved:1"), {ID: newID, PeerURLs: []string{"http://e:1"}}},
		"http://b:1": {a, b, started(2, "http://e:1")},
	}}
	host := world.New(1, nil).AddHost(1, 0)
	host.Begin()
	tree := host.Tree()
	unlocked := datadir.Options{Lock: func(string) error { return nil }}
	s := &Start{FileSystem: tree, Logger: peers, Peers: peers,
		OpenDir: func() (*datadir.Dir, error) { return datadir.Open(tree, "/data", unlocked) },
		Flags: Flags{Name: "e", DataDir: "/data", JoinExisting: true, RepairFromPeers: true,
			InitialCluster: "a=http://a:1,b=http://b:1,m=http://moved:1,e=http://e:1"}}
	if err := s.open(); err != nil {
		t.Fatal(err)
	}
	who, err := s.maybeRepair(0, 0, nil)
	if who != nil || err != nil || len(peers.asked) > 0 {
		t.Errorf("want an ordinary join; got %+v, %v, and requests to replace %v", who, err, peers.asked)
	}
}
