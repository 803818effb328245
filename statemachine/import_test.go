package statemachine

import (
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"

	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// An imported state judges requests at once: the rest of etcd's log is applied to it.
func TestImporter_RolesGrantAtOnce(t *testing.T) {
	may := &authpb.Permission{PermType: authpb.READ, Key: []byte("app/"), RangeEnd: []byte("app0")}
	im, err := NewImporter(Imported{Revision: 1, Compacted: -1, Auth: logentry.ImportedAuth{
		Enabled: true, Revision: 5, TokenKey: []byte("key"),
		Users: []*authpb.User{
			{Name: []byte(RootName), Roles: []string{RootName}},
			{Name: []byte("ann"), Roles: []string{"app"}},
		},
		Roles: []*authpb.Role{{Name: []byte("app"), KeyPermission: []*authpb.Permission{may}}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	m, err := im.Build()
	if err != nil {
		t.Fatal(err)
	}
	ann := m.Published().Access(logentry.Caller{User: "ann", AuthRevision: 5})
	for key, allowed := range map[string]bool{"app/k": true, "other": false} {
		if err := ann.Read([]byte(key), nil); (err == nil) != allowed {
			t.Errorf("to read %s: error %v", key, err)
		}
	}
}

// An importer compacts as it goes, and has large values written out. So what it holds at any time does
// not grow with the history, and it comes to the state that one compaction at the end leads to.
func TestImporter_HoldsNoMoreThanTheState(t *testing.T) {
	g := &grown{t: t, m: New()}
	for i := range 10 * importCompactInterval {
		if key := fmt.Sprint("k", i*7%101); i%11 == 0 {
			g.remove(key)
		} else {
			g.put(key, strings.Repeat("v", 100+i%2*1000))
		}
	}
	head, all := g.m.Revision(), g.m.Publish()
	all.Acquire()
	for _, compacted := range []int64{head - 500, head, head + 1000} {
		outside, most := nowhere(), int64(0)
		outside.AgingFrom = 0
		outside.Fits = func(bytes int64) error {
			most = max(most, bytes)
			return nil
		}
		im, err := NewImporter(Imported{Revision: max(head, compacted), Compacted: compacted, External: outside})
		for c := all.Stored(); err == nil; {
			s, more, _ := c.Next()
			if !more {
				break
			}
			err = im.Add(s)
		}
		if err != nil {
			t.Fatal(err)
		}
		m, err := im.Build()
		if err != nil {
			t.Fatal(err)
		}
		if compacted > head {
			g.m.SkipRevisions(compacted - head)
		} else {
			g.compact(compacted)
		}
		want, _, _ := g.m.Publish().HashKV(0)
		if got, at, err := m.Published().HashKV(0); err != nil || got != want || at != compacted {
			t.Errorf("compacted up to %d: hash %d, want %d; compacted up to %d, error %v", compacted, got, want, at, err)
		}
		if most == 0 || most > 2<<20 || m.ValuesInMemory() > 0 {
			t.Errorf("compacted up to %d: it has held %d bytes, and has %d of large values", compacted, most, m.ValuesInMemory())
		}
	}
}

// A revision that started over would revive the tokens of deleted users whose names are reused.
func TestImporter_KeepsTheAuthRevisionWithoutUsers(t *testing.T) {
	im, err := NewImporter(Imported{Revision: 1, Auth: logentry.ImportedAuth{Revision: 3}})
	if err != nil {
		t.Fatal(err)
	}
	m, err := im.Build()
	if err != nil {
		t.Fatal(err)
	}
	if _, revision := m.Publish().Auth(); revision != 3 {
		t.Errorf("the auth revision is %d, want 3", revision)
	}
}

// One flipped bit in a key's length can swallow the create revision. The store would take such a
// version for a tombstone, and the keyspace for a live key.
func TestImporter_RefusesAVersionWithoutCreateRevision(t *testing.T) {
	for _, create := range []int64{0, 2} {
		im, err := NewImporter(Imported{Revision: 2})
		if err != nil {
			t.Fatal(err)
		}
		kv := store.KeyValue{Key: []byte("k"), Create: create, Mod: 2, Number: 1}
		err = im.Add(Stored{Revision: store.Revision{Main: 2}, KeyValue: kv.Append(nil)})
		if (err != nil) != (create == 0) {
			t.Errorf("create revision %d: the error is %v", create, err)
		}
	}
}
