package etcddb_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/statemachine"
)

// parse makes a state of a file.
func parse(file []byte) (*statemachine.Machine, error) {
	f, err := etcddb.Open(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return nil, err
	}
	if _, err := f.Status(); err != nil {
		return nil, err
	}
	return f.Import(newKey)
}

// etcd 3.4 writes fewer rows, and leaves it to a later start to finish a compaction. bbolt writes its pages in another order, and leaves free ones.
func TestFile_AsEtcd34LeavesIt(t *testing.T) {
	s := newStore(t, 5)
	for i := range 200 {
		s.put(fmt.Sprint("k", i%17), bytes.Repeat([]byte{'v'}, i))
	}
	want := s.Publish()
	path := keep(t, save(t, want, 4096))
	db, err := bolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Update(func(tx *bolt.Tx) error {
		meta := tx.Bucket([]byte("meta"))
		scheduled := append(binary.BigEndian.AppendUint64(nil, 100), "_\x00\x00\x00\x00\x00\x00\x00\x00"...)
		return errors.Join(meta.Delete([]byte("term")), meta.Delete([]byte("confState")), meta.Delete([]byte("storageVersion")), tx.DeleteBucket([]byte("cluster")),
			meta.Put([]byte("scheduledCompactRev"), scheduled))
	}); err != nil {
		t.Fatal(err)
	}
	for i := range 50 { // pages that are written over, and freed
		if err := db.Update(func(tx *bolt.Tx) error {
			b, err := tx.CreateBucketIfNotExists([]byte("test"))
			if err == nil {
				err = b.Put([]byte("x"), make([]byte, i*1000))
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	file, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	m, err := parse(file)
	if err != nil {
		t.Fatal(err)
	}
	if m.Revision() != want.Revision() || m.CompactRevision() != 100 {
		t.Errorf("revision %d, compacted %d", m.Revision(), m.CompactRevision())
	}
	compact(s, 100)
	for rev := int64(100); rev <= want.Revision(); rev++ {
		hash, _, err := s.Publish().HashKV(rev)
		if got, _, gotErr := m.Published().HashKV(rev); got != hash || err != nil || gotErr != nil {
			t.Errorf("at revision %d: %x, %v, want %x, %v", rev, got, gotErr, hash, err)
		}
	}
}

// Whatever is wrong with a file, it is refused, or means what it meant.
func TestFile_TrustsNothing(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	s := newStore(t, 6)
	s.anything(400)
	file := save(t, s.Publish(), 4096)
	chance := rand.New(rand.NewPCG(1, 1))
	refused := 0
	for range 3000 {
		damaged := bytes.Clone(file)
		switch chance.IntN(4) {
		case 0: // a page in the place of another
			page := func() int { return chance.IntN(len(file)/4096) * 4096 }
			copy(damaged[page():], file[page():][:4096])
		case 1:
			damaged = damaged[:chance.IntN(len(file))]
		case 2: // the head of a page, and its first elements
			damaged[chance.IntN(len(file)/4096)*4096+chance.IntN(80)] ^= 1 << chance.IntN(8)
		case 3:
			damaged[chance.IntN(len(file))] ^= 1 << chance.IntN(8)
		}
		if _, err := parse(damaged); errors.Is(err, etcddb.ErrDamaged) {
			refused++
		} else if err != nil {
			t.Fatalf("an error of its own: %v", err)
		}
	}
	if refused < 1000 {
		t.Errorf("only %d were refused", refused)
	}
}

func FuzzFile(f *testing.F) {
	s := newStore(f, 7)
	s.anything(20)
	f.Add(save(f, s.Publish(), 4096))
	f.Fuzz(func(_ *testing.T, file []byte) { _, _ = parse(file) }) // it must not panic
}

// countedReads counts the reads of a file.
type countedReads struct {
	*bytes.Reader
	reads int
}

func (r *countedReads) ReadAt(b []byte, offset int64) (int, error) {
	r.reads++
	return r.Reader.ReadAt(b, offset)
}

func TestFile_ReadsEachPageOnceIntoAReusedBuffer(t *testing.T) {
	s := newStore(t, 5)
	for i := range 5000 {
		s.put(fmt.Sprint("k", i), make([]byte, 200))
	}
	file := save(t, s.Publish(), 4096)
	in := &countedReads{Reader: bytes.NewReader(file)}
	f, err := etcddb.Open(in, int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	allocations := testing.AllocsPerRun(1, func() {
		in.reads = 0
		err = f.Rows("key", func(_, _ []byte) error { return nil })
	})
	if pages := len(file) / 4096; err != nil || in.reads > pages || allocations > 30 {
		t.Errorf("%d pages take %d reads and %v allocations: %v", pages, in.reads, allocations, err)
	}
}
