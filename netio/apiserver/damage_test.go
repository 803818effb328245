package apiserver

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"math"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/store/storetest"
)

// repairingStore is a packedStore of which all pieces but the first few are damaged. A wait repairs
// those that readers have met, except for a lost one.
type repairingStore struct {
	*packedStore
	mu           sync.Mutex
	damaged, met map[store.Extent]bool
	lost         store.Extent
}

func newRepairingStore(t *testing.T) *repairingStore {
	s := &repairingStore{packedStore: newPackedStore(t), damaged: map[store.Extent]bool{}, met: map[store.Extent]bool{}}
	for _, p := range s.pieces[20:] {
		s.damaged[p] = true
	}
	s.Machine.SetExternal(store.External{From: 1024, Files: storetest.Files(s.ReadExtent)})
	return s
}

func (s *repairingStore) ReadExtent(p store.Extent, size int, base func() ([]byte, error)) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.damaged[p] {
		s.met[p] = true
		return nil, errors.New("damaged")
	}
	return s.files.ReadExtent(p, size, base)
}

func (s *repairingStore) Ask(waits []call.Wait) {
	if waits[0].Need.Kind == call.AwaitValue {
		s.mu.Lock()
		for p := range s.met {
			s.damaged[p] = p == s.lost
		}
		s.mu.Unlock()
	}
	s.Single.Ask(waits)
}

// drain reads a stream to its end.
func drain[M any](stream grpc.ServerStreamingClient[M], err error) (all []*M, _ error) {
	for err == nil {
		var m *M
		if m, err = stream.Recv(); err == nil {
			all = append(all, m)
		}
	}
	if err == io.EOF {
		err = nil
	}
	return all, err
}

func TestWatch_Clientv3ReportsALostValue(t *testing.T) {
	client := apitest.Dial(t, opened(t, newRepairingStore(t), nil))
	var err error
	for r := range client.Watch(apitest.TimeoutContext(t), "k", clientv3.WithPrefix(), clientv3.WithRev(1)) {
		err = r.Err()
	}
	if status.Code(err) != codes.Aborted || !strings.Contains(err.Error(), "damaged") {
		t.Errorf("the watch ends with %v, want the cause", err)
	}
}

func TestStreams_WaitForDamagedValues(t *testing.T) {
	for name, read := range map[string]func(*testing.T, *repairingStore, *grpc.ClientConn) error{
		"backup": func(t *testing.T, s *repairingStore, conn *grpc.ClientConn) error {
			pieces, err := drain(pb.NewMaintenanceClient(conn).Snapshot(apitest.TimeoutContext(t), &pb.SnapshotRequest{}))
			if err != nil {
				return err
			}
			var file []byte
			for _, p := range pieces[:len(pieces)-1] {
				file = append(file, p.Blob...)
			}
			if sum := sha256.Sum256(file); !bytes.Equal(sum[:], pieces[len(pieces)-1].Blob) {
				t.Error("the backup does not end with its hash")
			}
			for i, value := range s.values { // they lie in the order of revisions
				at := bytes.Index(file, value)
				if at < 0 {
					t.Fatalf("the backup lacks value %d", i)
				}
				file = file[at:]
			}
			return nil
		},
		"range": func(t *testing.T, s *repairingStore, conn *grpc.ClientConn) error {
			all := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
			chunks, err := drain(pb.NewKVClient(conn).RangeStream(apitest.TimeoutContext(t), all, grpc.MaxCallRecvMsgSize(math.MaxInt32)))
			n := 0
			for _, c := range chunks {
				for _, kv := range c.RangeResponse.Kvs {
					if !bytes.Equal(kv.Value, s.values[n]) {
						t.Fatalf("value %d is another one", n)
					}
					n++
				}
			}
			if err == nil && n != len(s.values) {
				t.Errorf("%d values", n)
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, want := range []codes.Code{codes.OK, codes.DataLoss} {
				s := newRepairingStore(t)
				if want == codes.DataLoss {
					s.lost = s.pieces[100]
				}
				if err := read(t, s, apitest.Dial(t, opened(t, s, nil)).ActiveConnection()); status.Code(err) != want {
					t.Errorf("error %v, want %v", err, want)
				}
			}
		})
	}
}

// In another order than that of keys, all values are read before the first is sent.
func TestRangeStream_SortedNeedsMemory(t *testing.T) {
	s := newPackedStore(t)
	address := opened(t, s.Single, func(c *Config) {
		c.MemoryLimit, c.poolBytes = func() int64 { return 1 }, 1<<20
	})
	kv := pb.NewKVClient(apitest.Dial(t, address).ActiveConnection())
	all := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), SortOrder: pb.RangeRequest_DESCEND}
	if _, err := drain(kv.RangeStream(apitest.TimeoutContext(t), all)); !errors.Is(err,
		call.ErrMemory) {
		t.Errorf("error %v", err)
	}
}

// alone is a member whose peers do not answer. It says when a call begins to wait for them.
type alone struct {
	*apitest.Single
	lacks call.Kind
	waits chan struct{}
}

func (s alone) Ask(waits []call.Wait) {
	for i := range waits {
		if waits[i].Need.Kind == s.lacks {
			s.waits <- struct{}{}
		} else {
			s.Single.Ask(waits[i : i+1])
		}
	}
}

func TestWrites_ThatWaitForAQuorumHoldUpNoReads(t *testing.T) {
	const writes = 3 // so many fill their share of the least budget
	s, ctx := alone{apitest.NewSingle(), call.Propose, make(chan struct{}, writes+1)}, apitest.TimeoutContext(t)
	s.Put("k", string(make([]byte, 1<<20)))
	kv := pb.NewKVClient(bare(t, opened(t, s, func(c *Config) {
		c.MemoryLimit = func() int64 { return 1 }
	})))
	for range writes + 1 {
		go kv.Put(ctx, &pb.PutRequest{Key: []byte("k"), PrevKv: true})
	}
	apitest.Until(t, ctx, "the writes wait", func() bool { return len(s.waits) >= writes })
	if _, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("k"), Serializable: true}); err != nil {
		t.Error(err)
	}
}

func TestReads_ThatWaitForADamagedValueHoldUpNoOthers(t *testing.T) {
	const reads = 100 // more than may be at work at once
	s, ctx := alone{newRepairingStore(t).Single, call.AwaitValue, make(chan struct{}, reads)}, apitest.TimeoutContext(t)
	kv := pb.NewKVClient(apitest.Dial(t, opened(t, s, nil)).ActiveConnection())
	all, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), KeysOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	for i := range reads {
		go kv.Range(ctx, &pb.RangeRequest{Key: all.Kvs[100].Key})
		select {
		case <-s.waits:
		case <-ctx.Done():
			t.Fatalf("read %d has not come to the value", i)
		}
	}
}
