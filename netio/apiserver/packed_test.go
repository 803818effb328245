package apiserver

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/store"
)

// watchedFiles are files of values that count what is unpacked, and can go wrong.
type watchedFiles struct {
	*values.Files
	unpacked atomic.Int64
	// unreadable is the piece that can't be read, wrong the call of Unpack that gives other bytes.
	unreadable store.Extent
	wrong      int64
	// first, if not nil, is called as the first value is unpacked.
	first func()
}

func (f *watchedFiles) ReadPacked(
	p store.Extent, size int, base func() ([]byte, error),
) ([]byte, error) {
	if p == f.unreadable {
		return nil, errors.New("input/output error")
	}
	return f.Files.ReadPacked(p, size, base)
}

func (f *watchedFiles) Unpack(to, packed []byte, size int) ([]byte, error) {
	n := f.unpacked.Add(1)
	if n == 1 && f.first != nil {
		f.first()
	}
	to, err := f.Files.Unpack(to, packed, size)
	if n == f.wrong {
		to[len(to)-1]++
	}
	return to, err
}

// packedStore is a member whose values are of all kinds: small, in memory, plain and compressed.
type packedStore struct {
	*apitest.Single
	files   *watchedFiles
	values  [][]byte
	pieces  []store.Extent
	damaged atomic.Int64
}

func newPackedStore(t *testing.T) *packedStore {
	d, err := disk.Open(t.TempDir(), disk.Options{})
	if err != nil {
		t.Fatal(err)
	}
	files, err := values.Open(d, wal.Identity{}, values.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { files.Close() })
	s := &packedStore{Single: apitest.NewSingle(), files: &watchedFiles{Files: files}}
	s.Machine.SetExternal(store.External{From: 1024, Files: s.files,
		Damaged: func(*store.ValueError) { s.damaged.Add(1) }})
	for i := range 300 {
		value := bytes.Repeat(fmt.Appendf(nil, "value %d ", i), 2000+i)
		switch i % 10 {
		case 3:
			value = value[:i]
		case 7:
			_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(value) // it never fails
		}
		s.values = append(s.values, value)
		s.Put(fmt.Sprintf("k%03d", i), string(value))
	}
	found := s.Machine.Unwritten(100<<10, math.MaxInt32)
	var all []values.Value
	for _, u := range found {
		all = append(all, values.Value{KeyValue: u.KeyValue})
	}
	if s.pieces, _, err = files.Write(all, false); err != nil {
		t.Fatal(err)
	}
	s.Machine.Written(found, s.pieces)
	return s
}

func (s *packedStore) list(t *testing.T, options ...grpc.CallOption) (*pb.RangeResponse, error) {
	kv := pb.NewKVClient(apitest.Dial(t, opened(t, s.Single, nil)).ActiveConnection())
	all := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), Limit: int64(len(s.values) - 1)}
	return kv.Range(apitest.TimeoutContext(t), all,
		append(options, grpc.MaxCallRecvMsgSize(1<<30))...)
}

func TestRange_UnpacksValuesAsItSendsThem(t *testing.T) {
	for name, options := range map[string][]grpc.CallOption{
		"plain": nil, "gzip": {grpc.UseCompressor("gzip")},
	} {
		t.Run(name, func(t *testing.T) {
			s := newPackedStore(t)
			s.files.first = func() {
				s.Put("newer", "view")
				s.InTurn(func() {
					if pinned, _ := s.Machine.PinnedViews(); pinned > 0 {
						t.Errorf("%d views are pinned while the answer is sent", pinned)
					}
				})
			}
			got, err := s.list(t, options...)
			if err != nil {
				t.Fatal(err)
			}
			if n := len(s.values); len(got.Kvs) != n-1 || !got.More || got.Count != int64(n) {
				t.Fatalf("%d key-values of %d, more: %v", len(got.Kvs), got.Count, got.More)
			}
			for i, kv := range got.Kvs {
				if !bytes.Equal(kv.Value, s.values[i]) {
					t.Errorf("%s has another value", kv.Key)
				}
			}
			if n := s.files.unpacked.Load(); n < 200 {
				t.Errorf("only %d values were unpacked on the way out", n)
			}
		})
	}
}

// A slow client keeps a list's values alive after the cache has dropped them. So the list's
// reservation must cover those that it takes from the cache, decoded.
func TestRange_ReservesTheValuesThatItDecodes(t *testing.T) {
	const residentBytes = 200 << 10
	for _, limit := range []int64{0, 3 << 20, 64 << 20} {
		s := newPackedStore(t)
		s.Machine.TrimCache(limit)
		for _, load := range []bool{false, true} {
			all := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
			result, err := s.Machine.Publish().Range(all)
			if err == nil && load { // fills the cache
				err = result.Load()
			}
			reserved := result.Footprint(true).Bytes
			if err := errors.Join(err, result.LoadPacked()); err != nil {
				t.Fatal(err)
			}
			var decoded int64
			for i := range result.Len() {
				before := s.files.unpacked.Load()
				kv, _ := result.AppendUnpacked(nil, i)
				if s.files.unpacked.Load() == before {
					decoded += int64(len(kv))
				}
			}
			if decoded > reserved+residentBytes {
				t.Errorf("cache of %d: it holds %d bytes, and reserves %d", limit, decoded, reserved)
			}
			if fits := limit > int64(result.Size()); result.Packed() == fits {
				t.Errorf("cache of %d: packed: %v", limit, result.Packed())
			}
		}
	}
}

// The disk is read before the answer begins, so its error reaches the client as what it is.
func TestRange_NamesAPackedValueThatCannotBeRead(t *testing.T) {
	s := newPackedStore(t)
	s.files.unreadable = s.pieces[200]
	if _, err := s.list(t); status.Code(err) != codes.DataLoss || s.damaged.Load() == 0 {
		t.Errorf("error %v, and %d values were reported as damaged", err, s.damaged.Load())
	}
}

func TestRange_FailsWhereAValueUnpacksToAnother(t *testing.T) {
	s := newPackedStore(t)
	s.files.wrong = 200
	_, err := s.list(t)
	if err == nil || status.Code(err) == codes.DeadlineExceeded || s.damaged.Load() != 1 {
		t.Errorf("error %v, and %d values were reported as damaged", err, s.damaged.Load())
	}
}
