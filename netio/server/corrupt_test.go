package server

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/wire"
)

// What a member writes down as it ends is what its next start finds, and nobody else's.
func TestCorrupt_TheNextStartKnows(t *testing.T) {
	dir, err := disk.OpenDir(t.TempDir(), disk.DirOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	begins := &boot.Start{Flags: boot.Flags{RepairCommand: "detcd --repair-from-peers"}, FileSystem: disk.System, Dir: dir.Dir}
	s := &instance{self: 7, dir: dir, log: zap.NewNop(), startup: begins}
	if err := begins.CheckCorruptMarker(7); err != nil {
		t.Fatalf("before anything has happened: %v", err)
	}
	other := errors.New("the disk failed")
	if got := s.handleFailure(other); got != other || begins.CheckCorruptMarker(7) != nil {
		t.Errorf("another failure becomes %v", got)
	}
	said := s.handleFailure(fmt.Errorf("%w: at entry 5 it differs", integrity.ErrDiffers))
	if !errors.Is(said, integrity.ErrDiffers) || !strings.Contains(said.Error(), "`detcd --repair-from-peers`") {
		t.Errorf("the operator is told: %v", said)
	}
	if err := begins.CheckCorruptMarker(7); !errors.Is(err, integrity.ErrDiffers) || !strings.Contains(err.Error(), "at entry 5 it differs") || !boot.Repairable(disk.System, err) {
		t.Errorf("the next start finds: %v", err)
	}
	if err := begins.CheckCorruptMarker(8); err != nil {
		t.Errorf("the member that has taken its place finds: %v", err)
	}
	if err := begins.CheckCorruptMarker(7); err != nil {
		t.Errorf("the file is still there: %v", err)
	}
}

// A member whose state is wrong says so to whoever asks, and clients go on with the others.
func TestQuarantine_TellsAndServesNobody(t *testing.T) {
	suite.Long(t, suite.RealTime)
	servers := startThree(t)
	s := servers[0]
	var endpoints []string
	for _, o := range servers {
		endpoints = append(endpoints, o.ClientAddr().String())
	}
	all, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: suite.Timeout()})
	if err != nil {
		t.Fatal(err)
	}
	defer all.Close()
	alone := dial(t, s)
	if _, err := all.Put(bounded(t), "k", "v"); err != nil {
		t.Fatal(err)
	}
	if _, err := alone.Get(bounded(t), "k"); err != nil { // then the member has applied the put
		t.Fatal(err)
	}
	moving := dial(t, s) // has its watch here, and learns of the others later
	events := moving.Watch(bounded(t), "later", clientv3.WithCreatedNotify())
	<-events
	moving.SetEndpoints(endpoints...)

	// Another member says that a majority has another state. No fault of this one's memory can be made from outside.
	s.instance().driver.Receive(servers[1].instance().self, wrongHash(s.instance().driver.Status()))
	select {
	case err := <-s.Failed():
		if !errors.Is(err, integrity.ErrDiffers) {
			t.Fatal(err)
		}
	case <-time.After(suite.Timeout()):
		t.Fatal("the member goes on")
	}
	s.Quarantine()

	ctx := bounded(t)
	told, err := alone.Status(ctx, endpoints[0])
	if want := fmt.Sprintf("memberID:%d  alarm:CORRUPT", s.instance().self); err != nil || !slices.Contains(told.Errors, want) {
		t.Errorf("its status is %v, error %v; want %s", told, err, want)
	}
	if _, err := pb.NewKVClient(alone.ActiveConnection()).Range(ctx, &pb.RangeRequest{Key: []byte("k"), Serializable: true}); status.Code(err) != codes.Unavailable {
		t.Errorf("a read at the member: %v", err)
	}
	resp, err := http.Get("http://" + endpoints[0] + "/health")
	if err != nil || resp.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("its health: %v, error %v", resp, err)
	} else {
		resp.Body.Close()
	}
	if _, err := all.Put(bounded(t), "later", "v"); err != nil {
		t.Error(err)
	}
	if e := <-events; e.Err() != nil || len(e.Events) != 1 {
		t.Errorf("the watch that was here is told %+v", e)
	}
	for i := range 10 {
		if _, err := all.Put(bounded(t), fmt.Sprint("k", i), "v"); err != nil {
			t.Errorf("put %d, with all endpoints: %v", i, err)
		}
		if _, err := all.Get(bounded(t), "k"); err != nil {
			t.Errorf("get %d, with all endpoints: %v", i, err)
		}
	}
}

// wrongHash is the message that ends a member whose state hash at its last entry is another one:
// see kind.go and historyid.go in node/wire.
func wrongHash(of node.Status) []byte {
	var kind byte
	for wire.MessageKind([]byte{kind}) != "hash" {
		kind++
	}
	const hashRight, sealedFlag, sealTag = 3, 0x80, 15<<3 | 1
	b := binary.LittleEndian.AppendUint64([]byte{kind | sealedFlag, hashRight}, of.Applied)
	b = binary.LittleEndian.AppendUint64(b, 1)
	return binary.LittleEndian.AppendUint64(append(b, sealTag), of.HistoryID)
}
