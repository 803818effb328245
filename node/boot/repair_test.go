package boot

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
)

// twoPeers are a, which lags and has no leader, and b, which knows who is at this member's place.
type twoPeers struct {
	stale, now *pb.Member
	round      port.Instant
	awayUntil  port.Instant // the first round in which they answer
}

const newID = 9

// storedRepair is the file REPAIR of a build before format 13.
const storedRepair = "cluster 7\nreplaces 2\nvotes false\npeer-urls http://e:1\n"

func (*twoPeers) Prepare() error                 { return nil }
func (*twoPeers) Log(port.Level, string, ...any) {}
func (*twoPeers) Muted() bool                    { return false }
func (p *twoPeers) Now() port.Instant            { return p.round }

func (p *twoPeers) Wait(time.Duration) error {
	if p.round++; p.round > 5 {
		return errors.New("it waits for ever")
	}
	return nil
}

func (p *twoPeers) FetchMemberList(url string) (uint64, []*pb.Member, error) {
	if p.round < p.awayUntil {
		return 0, nil, errors.New("nobody answers")
	}
	if url == "http://a:1" {
		return 7, []*pb.Member{p.stale}, nil
	}
	return 7, []*pb.Member{p.now}, nil
}

func (p *twoPeers) RequestReplacement(url string, _ uint64, old port.MemberID, w ReplacementRequest) (string,
	error) {
	switch {
	case url == "http://a:1":
		return "no leader", nil
	case p.now != nil && p.now.ID == newID: // the request is repeated
		return "", nil
	case p.now == nil || p.now.ID != uint64(old):
		return call.ErrRemovedBefore.Error(), nil
	}
	p.now = &pb.Member{ID: newID, PeerURLs: w.URLs}
	return "", nil
}

func TestRepair_DoesNotGoByAMemberThatLags(t *testing.T) {
	at := func(id uint64, url string) *pb.Member {
		return &pb.Member{ID: id, Name: "e", PeerURLs: []string{url}, ClientURLs: []string{url}}
	}
	const first, moved = "http://e:1", "http://e:2"
	learner := at(2, first)
	learner.IsLearner = true
	for name, c := range map[string]struct {
		peers     twoPeers
		advertise string
		damage    error // nil: its data is gone
	}{
		"it was removed":         {twoPeers{stale: at(1, first)}, first, nil},
		"it was repaired before": {twoPeers{stale: at(1, first), now: at(2, first)}, first, nil},
		"it has moved, and is bad": {twoPeers{stale: learner, now: at(2, moved)}, moved,
			integrity.ErrDiffers},
	} {
		tree, removed := world.New(1, nil).AddHost(1, 0).Tree(), c.peers.now == nil
		free := datadir.Options{Lock: func(string) error { return nil },
			Unlock: func() error { return nil }}
		s := Start{FileSystem: tree, Peers: &c.peers, Logger: &c.peers, CloseDir: free.Unlock,
			OpenDir: func() (*datadir.Dir, error) { return datadir.Open(tree, "/data", free) },
			Flags: Flags{Name: "e", DataDir: "/data", RepairFromPeers: true,
				AdvertisePeerURLs: []string{c.advertise},
				InitialCluster:    "a=http://a:1,b=http://b:1,e=" + first}}
		if err := s.open(); c.damage != nil {
			err = errors.Join(err,
				WriteIdentity(tree, s.Dir.Notes(), Identity{Self: 2, Cluster: 7}),
				tree.Write(s.metadataPath(offline.CorruptName), ""))
			if err != nil {
				t.Fatal(err)
			}
		}
		who, err := s.Begin(c.damage)
		if removed {
			if _, again := s.Begin(nil); !errors.Is(err, call.ErrRemovedBefore) ||
				c.peers.now != nil {
				t.Errorf("%s: errors %v and %v, and the cluster has %v", name, err, again,
					c.peers.now)
			}
		} else if err = errors.Join(err, s.CheckCorruptMarker(newID)); err != nil ||
			who.Self != newID ||
			!slices.Equal(c.peers.now.PeerURLs, s.AdvertisePeerURLs) {
			t.Errorf("%s: it is %+v, and the cluster has %v: %v", name, who, c.peers.now, err)
		}
	}
}

// The directory is the new member's already, and that one was moved before its log began.
func TestRepair_TheNewMemberDoesNotAskAgain(t *testing.T) {
	heir := &pb.Member{ID: newID, PeerURLs: []string{"http://e:2"}, IsLearner: true}
	peers := &twoPeers{stale: heir, now: heir, awayUntil: 1}
	tree := world.New(1, nil).AddHost(1, 0).Tree()
	free := datadir.Options{Lock: func(string) error { return nil },
		Unlock: func() error { return nil }}
	s := Start{FileSystem: tree, Peers: peers, Logger: peers, CloseDir: free.Unlock,
		OpenDir: func() (*datadir.Dir, error) { return datadir.Open(tree, "/data", free) },
		Flags: Flags{Name: "e", DataDir: "/data", RepairFromPeers: true,
			InitialCluster: "a=http://a:1,b=http://b:1,e=http://e:2"}}
	if err := s.open(); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.WriteNote(repairName, storedRepair),
		WriteIdentity(tree, s.Dir.Notes(), Identity{Self: newID, Cluster: 7})); err != nil {
		t.Fatal(err)
	}
	if who, err := s.Begin(nil); err != nil || who.Self != newID {
		t.Errorf("it is %+v: %v", who, err)
	}
}

// recorded is a cluster of format 13 that has removed every member but the one that it lists.
type recorded struct{ twoPeers }

func (p *recorded) RequestReplacement(
	_ string, _ uint64, _ port.MemberID, _ ReplacementRequest,
) (string, error) {
	return call.ErrRemovedBefore.Error(), nil
}

// A list cannot tell a predecessor from a successor, and the directory may be admitted already.
func TestRepair_KeepsItsIDUntilItIsRemoved(t *testing.T) {
	const own = 2
	other := &pb.Member{ID: newID, PeerURLs: []string{"http://e:1"}}
	peers := &recorded{twoPeers{stale: other, now: other}}
	tree := world.New(1, nil).AddHost(1, 0).Tree()
	free := datadir.Options{Lock: func(string) error { return nil },
		Unlock: func() error { return nil }}
	s := Start{FileSystem: tree, Peers: peers, Logger: peers, CloseDir: free.Unlock,
		OpenDir: func() (*datadir.Dir, error) { return datadir.Open(tree, "/data", free) },
		Flags: Flags{Name: "e", DataDir: "/data", RepairFromPeers: true, JoinExisting: true,
			InitialCluster: "a=http://a:1,b=http://b:1,e=http://e:1"}}
	if err := s.open(); err != nil {
		t.Fatal(err)
	}
	if err := WriteIdentity(tree, s.Dir.Notes(), Identity{Self: own, Cluster: 7}); err != nil {
		t.Fatal(err)
	}
	who, err := s.Begin(nil)
	if err != nil || who.Self != own {
		t.Fatalf("before a refusal it is %+v: %v", who, err)
	}
	s.openedAs = who
	if err := s.RecordFailure(membership.ErrRemoved); err != nil {
		t.Fatal(err)
	}
	if who, err = s.Begin(nil); err != nil || who.Self != newID {
		t.Errorf("after its removal it is %+v: %v", who, err)
	}
}

// otherHistory is a cluster that was bootstrapped again, and lists one member at e's address.
type otherHistory struct {
	twoPeers
	wishes []ReplacementRequest
}

func (p *otherHistory) RequestReplacement(
	_ string, _ uint64, _ port.MemberID, w ReplacementRequest,
) (string, error) {
	p.wishes = append(p.wishes, w)
	if w.HasData {
		return call.ErrOtherClusterHistory.Error(), nil
	}
	return "", nil
}

// The snapshots may be the last copy, so a lost WAL does not make a disk empty.
func TestRepair_SnapshotsWithoutAWALAreData(t *testing.T) {
	urls := []string{"http://e:1"}
	for name, listed := range map[string]*pb.Member{
		"its own id has started": {ID: 2, PeerURLs: urls, ClientURLs: urls},
		"another id is vacant":   {ID: 3, PeerURLs: urls},
	} {
		peers := &otherHistory{twoPeers: twoPeers{stale: listed, now: listed}}
		host := world.New(1, nil).AddHost(1, 0)
		host.Begin()
		tree := host.Tree()
		free := datadir.Options{Lock: func(string) error { return nil },
			Unlock: func() error { return nil }}
		s := Start{FileSystem: tree, Peers: peers, Logger: peers, CloseDir: free.Unlock,
			OpenDir: func() (*datadir.Dir, error) { return datadir.Open(tree, "/data", free) },
			Flags: Flags{Name: "e", DataDir: "/data", RepairFromPeers: true,
				InitialCluster: "a=http://a:1,b=http://b:1,e=http://e:1"}}
		if err := s.open(); err != nil {
			t.Fatal(err)
		}
		who := Identity{Self: 2, Cluster: 7}
		written := wal.Watermark{Identity: who.OfLog(), Seq: 1, Last: 300}
		reach, _, err := wal.OpenWatermark(tree.Disk(s.Dir.SnapshotPath()), written)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(reach.Close(), WriteIdentity(tree, s.Dir.Notes(), who)); err != nil {
			t.Fatal(err)
		}
		_, err = s.Begin(nil)
		now, _, _ := ReadIdentity(tree, "/data")
		if !errors.Is(err, call.ErrOtherClusterHistory) || now.Self != who.Self {
			t.Errorf("%s: it is member %d after the requests %+v: %v", name, now.Self,
				peers.wishes, err)
		}
	}
}

// addedByHand is a cluster to which the operator has added a member at e's address.
type addedByHand struct{ twoPeers }

func (*addedByHand) FetchMemberList(string) (uint64, []*pb.Member, error) {
	return 7, []*pb.Member{
		{ID: 1, Name: "a", PeerURLs: []string{"http://a:1"}, ClientURLs: []string{"http://a:2"}},
		{ID: newID, PeerURLs: []string{"http://e:1"}},
	}, nil
}

func (*addedByHand) RequestReplacement(
	string, uint64, port.MemberID, ReplacementRequest,
) (string, error) {
	return call.ErrRemovedBefore.Error(), nil
}

// beginBesideOldWAL begins that member, whose data directory was emptied, but not its --wal-dir.
func beginBesideOldWAL(t *testing.T, old Identity) (Identity, error) {
	t.Helper()
	return besideOldWAL(t, old).Begin(nil)
}

func besideOldWAL(t *testing.T, old Identity) *Start {
	t.Helper()
	s, _ := beginFounder(t, "/wal")
	log, _, err := wal.Open(s.FileSystem.Disk(s.Dir.LogPath()), old.OfLog(),
		wal.Options{SegmentBytes: 1 << 16})
	if err != nil {
		t.Fatal(err)
	}
	err = log.Write(wal.Batch{HardState: &raftpb.HardState{Term: new(uint64(2))}})
	if err := errors.Join(err, log.Close()); err != nil {
		t.Fatal(err)
	}
	s.Peers = &addedByHand{}
	s.Flags = Flags{Name: "e", DataDir: s.DataDir, WALDir: "/wal", JoinExisting: true,
		RepairFromPeers: true, InitialCluster: "a=http://a:1,e=http://e:1"}
	return s
}

func TestRepair_FlagsWithoutPeers(t *testing.T) {
	for _, interrupted := range []bool{false, true} {
		s := besideOldWAL(t, Identity{Self: 2, Cluster: 7})
		s.InitialCluster = "e=http://e:1"
		if interrupted {
			if err := s.WriteNote(repairName, storedRepair); err != nil {
				t.Fatal(err)
			}
		}
		_, err := s.maybeRepair(0, 0, nil)
		if (err != nil) != interrupted ||
			interrupted && !strings.Contains(err.Error(), "no other") {
			t.Errorf("after an interrupted repair: %v; error %v", interrupted, err)
		}
	}
}

// No peer can replace a member of another cluster. Open refuses its WAL, and says whose it is.
func TestRepair_DoesNotWaitBesideAnotherClustersWAL(t *testing.T) {
	who, err := beginBesideOldWAL(t, Identity{Self: 2, Cluster: 8})
	if err != nil || who.Self != newID {
		t.Errorf("it is %+v: %v", who, err)
	}
}

func TestRepair_TheAdviceForARemovedMemberNamesTheWALDir(t *testing.T) {
	_, err := beginBesideOldWAL(t, Identity{Self: 2, Cluster: 7})
	if !errors.Is(err, call.ErrRemovedBefore) || !strings.Contains(err.Error(), "--wal-dir") {
		t.Errorf("error %v", err)
	}
}

// The peers cannot be asked to replace a member without an id.
func TestRepair_DoesNotWaitWhenNoFileNamesTheMember(t *testing.T) {
	s, _ := beginFounder(t, "")
	s.Peers = &addedByHand{}
	s.Flags = Flags{Name: "e", DataDir: s.DataDir, JoinExisting: true, RepairFromPeers: true,
		InitialCluster: "a=http://a:1,e=http://e:1"}
	if _, err := s.Begin(wal.ErrCorrupt); !errors.Is(err, wal.ErrCorrupt) {
		t.Errorf("error %v", err)
	}
}

// beginFounder begins the first start of one of three founding members.
func beginFounder(t *testing.T, walDir string) (*Start, Identity) {
	t.Helper()
	host := world.New(1, nil).AddHost(1, 0)
	host.Begin()
	tree := host.Tree()
	s := &Start{FileSystem: tree, Logger: &twoPeers{},
		Flags: Flags{Name: "a", DataDir: "/data", WALDir: walDir,
			AdvertisePeerURLs: []string{"http://a:1"},
			InitialCluster:    "a=http://a:1,b=http://b:1,c=http://c:1"}}
	s.OpenDir = func() (*datadir.Dir, error) {
		return datadir.Open(tree, s.DataDir, datadir.Options{WALDir: walDir, WALPath: walDir,
			Lock: func(string) error { return nil }})
	}
	who, err := s.Begin(nil)
	if err != nil {
		t.Fatal(err)
	}
	return s, who
}
