package server

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/storage/datadir"
)

// refusedToStart starts a member that has lost its data, and waits until it ends.
func refusedToStart(t *testing.T, c config.Member) error {
	t.Helper()
	s, err := Start(c)
	if err != nil {
		return err
	}
	defer s.Close(context.Background())
	select {
	case err := <-s.Failed():
		return err
	case <-s.Ready():
		t.Fatal("a member takes part that has lost its data")
	case <-time.After(suite.Timeout()):
		t.Fatal("it neither serves nor ends")
	}
	return nil
}

// A member has lost its data, as a whole or in part, and was started without --repair-from-peers,
// as a service is. Each time after that the flag helps all the same: a new member takes its place,
// and votes.
func TestRepairFromPeers_AfterRefusedStarts(t *testing.T) {
	suite.Long(t, suite.RealTime)
	walDirs := t.TempDir()
	servers := startThree(t, func(c *config.Member) {
		c.StrictReconfig = false
		c.WALDir = filepath.Join(walDirs, c.Name)
	})
	s := servers[2]
	c := s.config
	c.RepairFromPeers = false
	client := dial(t, servers[0])
	if _, err := client.Put(bounded(t), "k", "v"); err != nil {
		t.Fatal(err)
	}
	remove := func(paths ...string) {
		t.Helper()
		for _, p := range paths {
			if err := os.RemoveAll(p); err != nil {
				t.Fatal(err)
			}
		}
	}
	inside := filepath.Join(c.DataDir, "member")
	for _, lost := range []struct {
		name     string
		starts   int // that are refused
		wipe     func()
		mustName string // in the refusal
	}{
		{"all", 2, func() { remove(c.DataDir, c.WALDir) }, "has already been bootstrapped"},
		{"the log, with its directory", 1, func() { remove(c.WALDir) }, "the WAL is not where"},
		{"the log", 1, func() { remove(filepath.Join(c.WALDir, "wal")) }, "the WAL of this member is missing"},
		{"all but the snapshots", 1, func() {
			remove(c.WALDir)
			for _, e := range entriesOf(t, c.DataDir) {
				if e != "member" {
					remove(filepath.Join(c.DataDir, e))
				}
			}
			for _, e := range entriesOf(t, inside) {
				if e != "snapshot" {
					remove(filepath.Join(inside, e))
				}
			}
		}, "--repair-from-peers"},
	} {
		before := s.instance().self
		stop(t, s)
		lost.wipe()
		for range lost.starts {
			if err := refusedToStart(t, c); err == nil || !strings.Contains(err.Error(), lost.mustName) {
				t.Fatalf("%s is lost: error %v", lost.name, err)
			}
		}
		c.RepairFromPeers = true
		s = start(t, c)
		if s.instance().self == before {
			t.Fatalf("%s is lost, and the member has its old id", lost.name)
		}
		ctx, asked := bounded(t), dial(t, s)
		for {
			got, err := asked.Get(ctx, "k")
			if err != nil && rpctypes.ErrorDesc(err) == rpctypes.ErrorDesc(rpctypes.ErrGRPCNotSupportedForLearner) {
				time.Sleep(10 * time.Millisecond) // it has no vote yet
				continue
			}
			if err != nil || len(got.Kvs) != 1 {
				t.Fatalf("%s was lost: the new member has %v, error %v", lost.name, got, err)
			}
			break
		}
		if list, err := client.MemberList(ctx); err != nil || len(list.Members) != 3 {
			t.Errorf("%s was lost: the members are %v, error %v", lost.name, list, err)
		}
		// With the flag, a member whose data is in order stays who it is, also without the file
		// that says so.
		self := s.instance().self
		stop(t, s)
		remove(filepath.Join(s.instance().dir.Notes(), identityName))
		if s = start(t, c); s.instance().self != self {
			t.Errorf("a member in order was replaced")
		}
		c.RepairFromPeers = false
	}
}

// A repair was cut off, and the old log is still in its --wal-dir. Only the flag makes it go on.
// Until the others have done their part, the old files help, too. Only a cluster that began before
// format 13 has such repairs.
func TestRepairFromPeers_CutOffBesideTheOldLog(t *testing.T) {
	suite.Long(t, suite.RealTime)
	walDirs, aside := t.TempDir(), filepath.Join(t.TempDir(), "aside")
	servers := startThree(t, func(c *config.Member) {
		c.StrictReconfig = false
		c.WALDir = filepath.Join(walDirs, c.Name)
	})
	restartWithoutHistory(t, servers)
	s, client := servers[2], dial(t, servers[0])
	c, old := s.config, uint64(s.instance().self)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cutOff := func() {
		t.Helper()
		list, err := dial(t, s).MemberList(bounded(t))
		check(err)
		stop(t, s)
		check(os.Rename(c.DataDir, aside))
		_ = refusedToStart(t, c) // which makes the directory again
		note := fmt.Sprintf("cluster %x\nreplaces %x\nvotes true\n", list.Header.ClusterId, old)
		check(datadir.WriteNote(disk.System, filepath.Join(s.instance().dir.Notes(), "REPAIR"),
			note))
		if err := refusedToStart(t, c); !strings.Contains(err.Error(), "is not finished") {
			t.Fatalf("without the flag: %v", err)
		}
	}
	takeSnapshot(t, s, dial(t, s)) // else the log would have all that the member needs
	cutOff()
	list, err := client.MemberList(bounded(t))
	check(err)
	if !slices.ContainsFunc(list.Members, func(m *pb.Member) bool { return m.ID == old }) {
		t.Fatalf("a start without the flag has changed the members: %v", list.Members)
	}
	check(os.RemoveAll(c.DataDir))
	check(os.Rename(aside, c.DataDir))
	if s = start(t, c); uint64(s.instance().self) != old {
		t.Fatalf("with the files of member %x it is %x", old, uint64(s.instance().self))
	}

	cutOff()
	_, err = client.MemberRemove(bounded(t), old)
	check(err)
	added, err := client.MemberAddAsLearner(bounded(t), s.instance().startup.AdvertisePeerURLs)
	check(err)
	c.JoinExisting, c.RepairFromPeers = true, true
	if s = start(t, c); uint64(s.instance().self) != added.Member.ID {
		t.Errorf("it is member %x, and %x was added", uint64(s.instance().self), added.Member.ID)
	}
}

// The members of a new cluster may all have the flag, and be started more than once before there is
// a cluster. None of them is taken for one that has lost its data.
func TestRepairFromPeers_LeavesNewMembersAlone(t *testing.T) {
	servers := startThree(t, func(c *config.Member) {
		c.RepairFromPeers = true
		if s, err := Start(*c); err == nil { // it begins a log, and waits for the others; where its port is taken, startThree tries again
			_ = s.Close(t.Context())
		}
	})
	for i, s := range servers {
		who, err := initialMembers(&s.config)
		if err != nil || who.Self != s.instance().self {
			t.Errorf("member %d is %x, and was to be %x (error %v)", i, s.instance().self, who.Self,
				err)
		}
	}
}

// A damaged copy of a running member's data directory asks each peer, including the original.
func TestRepairFromPeers_ARunningMemberDoesNotReplaceItself(t *testing.T) {
	servers := startThree(t, func(*config.Member) {})
	s := servers[0]
	replacement := boot.ReplacementRequest{URLs: s.instance().startup.AdvertisePeerURLs}
	err := s.instance().replaceMember(bounded(t), s.instance().self, replacement.Encode())
	if err == nil || !strings.Contains(err.Error(), "while it is running") {
		t.Errorf("error %v", err)
	}
}

func entriesOf(t *testing.T, dir string) (names []string) {
	t.Helper()
	all, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range all {
		names = append(names, e.Name())
	}
	return names
}

// restartWithoutHistory gives a cluster the history id 0, as if it had begun before format 13.
func restartWithoutHistory(t *testing.T, servers []*Server) {
	t.Helper()
	record := make([]byte, 26) // version 1, final, without a disk id or a genesis
	copy(record, []byte{1, 1})
	sum := crc32.Checksum(record, crc32.MakeTable(crc32.Castagnoli))
	record = append(binary.LittleEndian.AppendUint32(nil, sum), record...)
	for _, s := range servers {
		stop(t, s)
		for _, dir := range []string{s.instance().dir.LogPath(), s.instance().dir.SnapshotPath()} {
			if err := os.WriteFile(filepath.Join(dir, "lineage"), record, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i, old := range servers {
		s, err := Start(old.config)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close(context.Background()) })
		servers[i] = s
	}
	for _, s := range servers {
		select {
		case <-s.Ready():
		case <-bounded(t).Done():
			t.Fatal("a member does not become ready")
		}
	}
}

// The repair is a second attempt to start, which needs the caller's listeners too.
func TestRepairFromPeers_KeepsTheCallersListeners(t *testing.T) {
	s := startThree(t, func(c *config.Member) { c.StrictReconfig = false })[2]
	c := s.config
	stop(t, s)
	segments, _ := filepath.Glob(filepath.Join(c.DataDir, "member", "wal", "*.seg"))
	if err := os.WriteFile(segments[0], []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c.RepairFromPeers = true
	c.ListenClientURLs = nil
	c.ClientListeners = []net.Listener{l}
	s = start(t, c)
	if _, err := dial(t, s).Put(bounded(t), "k", "v"); err != nil {
		t.Error(err)
	}
	stop(t, s)
	if l.Close() == nil {
		t.Error("the listener was still open")
	}
}
