package shadow

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

type memoryFile struct{ *bytes.Reader }

func (memoryFile) Close() {}

// create adds a revision with a new key to the source and the shadow.
func (r *rig) create(key string) {
	r.head++
	kv := store.KeyValue{Key: []byte(key), Create: r.head, Mod: r.head, Number: 1}
	r.must(logentry.Follow{Kind: logentry.FollowChanges, Changes: logentry.Changes{
		After: r.head - 1, List: []logentry.Followed{{KeyValue: kv}}}})
}

// database returns the shadow's state in the form of a source's snapshot.
func (r *rig) database() (content []byte) {
	w, err := etcddb.NewWriter(r.View())
	if err != nil {
		r.t.Fatal(err)
	}
	for part := w.Next(1 << 20); part != nil; part = w.Next(1 << 20) {
		content = append(content, part...)
	}
	return content[:len(content)/512*512] // without a hash
}

func TestBacklog_ARestoredSourceDoesNotReplaceTheUsers(t *testing.T) {
	for first, restored := range map[string]bool{"same": false, "other": true} {
		source := newRig(t, "a").following()
		for _, key := range []string{first, "b", "c", "d"} {
			source.create(key)
		}
		r := newRig(t, "a").following()
		r.create("same")
		r.enableAuth()
		r.Backlog = 1
		r.head = source.head
		r.snapshot = source.database()
		r.closeWatch()
		r.pass(3 * time.Second)
		if f := r.state(); strings.Contains(f.Stopped, "restored") != restored ||
			f.Users.Enabled != restored || (r.View().Keys() == 1) != restored {
			t.Errorf("restored: %v; the shadow has %d keys, at %+v", restored, r.View().Keys(), f)
		}
	}
}
