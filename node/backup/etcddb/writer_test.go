package etcddb_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/statemachine"
)

// save writes a view's backup, in parts of at most n bytes, and returns it without its hash, which is checked.
func save(t testing.TB, v *statemachine.View, n int) []byte {
	t.Helper()
	w, err := etcddb.NewWriter(v)
	if err != nil {
		t.Fatal(err)
	}
	var file, last []byte
	for part := w.Next(n); part != nil; part = w.Next(n) {
		if len(part) > n {
			t.Fatalf("a part has %d bytes", len(part))
		}
		file = append(file, last...)
		last = bytes.Clone(part)
		if got := w.Size() - w.Remaining(); got != int64(len(file)+len(part)) && w.Remaining() != 0 {
			t.Fatalf("%d bytes remain of %d after %d", w.Remaining(), w.Size(), len(file)+len(part))
		}
	}
	if sum := sha256.Sum256(file); !bytes.Equal(sum[:], last) {
		t.Fatalf("the last part is %x, the hash is %x", last, sum)
	}
	if int64(len(file)) != w.Size() || w.Remaining() != 0 {
		t.Fatalf("the file has %d bytes, and should have %d", len(file), w.Size())
	}
	return file
}

// keep writes a file into a directory of the test's.
func keep(t testing.TB, file []byte) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "db")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// check has bbolt itself look at a file, and returns how many rows its buckets have.
func check(t testing.TB, file []byte) map[string]int {
	t.Helper()
	db, err := bolt.Open(keep(t, file), 0o600, &bolt.Options{ReadOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	buckets := map[string]int{}
	if err := db.View(func(tx *bolt.Tx) error {
		for err := range tx.Check() {
			t.Errorf("bbolt: %v", err)
		}
		return tx.ForEach(func(name []byte, b *bolt.Bucket) error {
			buckets[string(name)] = 0
			return b.ForEach(func(k, v []byte) error {
				buckets[string(name)]++
				if got := b.Get(k); !bytes.Equal(got, v) {
					t.Errorf("bucket %s: %q is not found", name, k)
				}
				return nil
			})
		})
	}); err != nil {
		t.Fatal(err)
	}
	return buckets
}

func TestWriter_TreesOfEverySize(t *testing.T) {
	s := newStore(t, 1)
	for n := 1; n <= 12000; n++ {
		s.put(fmt.Sprint(n%977), bytes.Repeat([]byte{'v'}, n*31%700))
		if n < 30 || n%2917 == 0 {
			if rows := check(t, save(t, s.Publish(), 10000)); rows["key"] != n {
				t.Fatalf("%d rows of %d", rows["key"], n)
			}
		}
	}
}

// A leaf takes rows until it has little padding. bbolt must be able to split and free such leaves.
func TestWriter_LeavesAreDenseAndWritable(t *testing.T) {
	const rows = 200
	for _, size := range []int{300, 2100, 4100, 8200} {
		s := newStore(t, 1)
		for i := range rows {
			s.put(fmt.Sprint(i), bytes.Repeat([]byte{'v'}, size))
		}
		file := save(t, s.Publish(), 10000)
		if limit := rows*(size+64)*17/16 + 64<<10; len(file) > limit {
			t.Errorf("values of %d bytes: the file has %d, want at most %d", size, len(file), limit)
		}
		path := keep(t, file)
		db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: true})
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // as compactions do
			err = errors.Join(err, db.Update(deleteEveryOtherRow))
		}
		err = errors.Join(err, db.Close())
		file, readErr := os.ReadFile(path)
		if err := errors.Join(err, readErr); err != nil {
			t.Fatal(err)
		}
		if left := check(t, file)["key"]; left != rows/4 {
			t.Errorf("values of %d bytes: %d rows are left", size, left)
		}
	}
}

func deleteEveryOtherRow(tx *bolt.Tx) error {
	b := tx.Bucket([]byte("key"))
	var keys [][]byte
	err := b.ForEach(func(k, _ []byte) error {
		keys = append(keys, k)
		return nil
	})
	for i := 0; i < len(keys); i += 2 {
		err = errors.Join(err, b.Delete(keys[i]))
	}
	return err
}

// Names have no limit but that of a request. Then a branch has few elements, and goes on for several pages.
func TestWriter_LongKeysAndValues(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	s := newStore(t, 1)
	for i := range 60 {
		s.put(fmt.Sprint(i), bytes.Repeat([]byte{'v'}, i*1021))
		s.addRole(fmt.Sprintf("%02d%0*d", i, i*(i%7)*50, 0))
		if rows := check(t, save(t, s.Publish(), 1000)); rows["authRoles"] != i+1 || rows["key"] != i+1 {
			t.Fatalf("%v rows after %d", rows, i+1)
		}
	}
}

func TestWriter_AnythingComesBack(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for seed := range uint64(40) {
		s := newStore(t, seed)
		for range 12 {
			s.anything(40)
			v := s.Publish()
			file := save(t, v, 100000)
			check(t, file)
			f, err := etcddb.Open(bytes.NewReader(file), int64(len(file)))
			if err != nil {
				t.Fatal(err)
			}
			m, err := f.Import(newKey)
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			if again := save(t, m.Published(), 50000); !bytes.Equal(file, again) {
				t.Fatalf("seed %d: what was imported has another backup than what it was made of", seed)
			}
			if total, _ := m.Published().Sizes(); m.Recount() != total || m.Published().ScanStateHash() != m.StateHash() {
				t.Fatalf("seed %d: what was imported does not know its own size or hash", seed)
			}
			for rev := max(v.CompactRevision(), 1); rev <= v.Revision(); rev++ {
				want, compacted, err := v.HashKV(rev)
				got, gotCompacted, gotErr := m.Published().HashKV(rev)
				if got != want || gotCompacted != compacted || err != nil || gotErr != nil {
					t.Fatalf("seed %d: revision %d has hash %x, %v, and had %x, %v", seed, rev, got, gotErr, want, err)
				}
			}
		}
	}
}

// etcd 3.6 does not start on a higher cluster or storage version, nor 3.5 on a downgrade to 3.6.
func TestWriter_NamesNoVersionThatAnOlderEtcdRefuses(t *testing.T) {
	open := func(v *statemachine.View) *etcddb.File {
		file := save(t, v, 1<<16)
		if rows, exists := check(t, file)["cluster"]; !exists || rows != 0 {
			t.Errorf("cluster bucket: exists %v, %d rows; want it empty", exists, rows)
		}
		f, err := etcddb.Open(bytes.NewReader(file), int64(len(file)))
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	m, err := open(newStore(t, 1).Publish()).Import(func(state *statemachine.Imported) error {
		state.ClusterVersion = "3.7.0"
		state.Downgrade = statemachine.Downgrade{Enabled: true, Target: "3.6.0"}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	status, err := open(m.Published()).Status()
	if err != nil || status.Version != "3.6.0" {
		t.Errorf("storage version %q, error %v", status.Version, err)
	}
}
