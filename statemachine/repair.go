package statemachine

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/detcd/detcd/statemachine/store"
)

// Values in files may be damaged there. Whoever finds one says so (Outside.Damaged). Members that have
// the same version have the same value, so another one can help out.

// CheckValues reads values that are in the files, about so many bytes of them. from is 0, or what
// the last call has returned as next: where to go on (0: all were read). err is that of the first
// value that is not as it was written, a ValueError. Outside.Damaged is told of each. The view must
// be pinned. Any goroutine may call it, and waits for the disk.
func (v *View) CheckValues(from uint32, budget int64) (next uint32, err error) {
	return v.keys.CheckValues(from, budget)
}

// ValueAt returns the encoded key-value of a key that was made at a revision; nil: it is not there. Any
// goroutine may call it, and waits for the disk.
func (v *View) ValueAt(key []byte, rev Revision) ([]byte, error) {
	ver := v.keys.VersionAt(key, rev)
	if ver == nil || ver.Deleted() {
		return nil, nil
	}
	return v.store.Whole(ver)
}

// Lacks returns the size of a version's key-value in bytes, if that is in the files only; else 0.
func (m *Machine) Lacks(key []byte, rev Revision) int {
	if v := m.keys.VersionAt(key, rev); v != nil && !m.store.InMemory(v) {
		return v.Size()
	}
	return 0
}

// Mend takes a value from elsewhere for one that is damaged here. It returns false where it is another
// one.
func (m *Machine) Mend(key []byte, rev Revision, kv []byte) bool {
	v := m.keys.VersionAt(key, rev)
	if v == nil || m.store.InMemory(v) {
		return true // it is not needed any more
	}
	return m.store.Mend(v, kv)
}

// LastNamedFile is the highest number of a file of values in the snapshot that the machine was
// built of. That file may be missing.
func (m *Machine) LastNamedFile() uint32 { return m.store.LastNamedFile() }

// Loss are the values of a state that can't be read.
type Loss struct {
	Values []LostValue // oldest first
	// Compact is the first revision from which on none of them can be seen, once the keys are
	// deleted whose present values are among them.
	Compact int64
}

// LostValue is one of them.
type LostValue struct {
	*ValueError
	// Present says that the key still has this value. Else it is history.
	Present bool
}

// Any says whether there is a loss.
func (l *Loss) Any() bool { return len(l.Values) > 0 }

// maxListedKeys is how many keys Loss.String names, of present values and of older ones each.
const maxListedKeys = 20

func (l *Loss) String() string {
	var parts []string
	for _, present := range []bool{true, false} {
		var keys []string
		for _, v := range l.Values {
			if v.Present == present {
				keys = append(keys, strconv.Quote(string(v.Key)))
			}
		}
		slices.Sort(keys)
		if keys = slices.Compact(keys); len(keys) == 0 {
			continue
		}
		if more := len(keys) - maxListedKeys; more > 0 {
			keys = append(keys[:maxListedKeys], fmt.Sprintf("and %d more", more))
		}
		label := "older values of these keys are lost: "
		if present {
			label = "the values of these keys are lost: "
		}
		parts = append(parts, label+strings.Join(keys, ", "))
	}
	return strings.Join(parts, "; ")
}

// Loss reads all values that lie in files, and returns those that can't be read.
func (v *View) Loss() (l Loss) {
	newest := map[string]int{} // of keys whose last version so far is lost: its place in l.Values
	walk := v.Walk()
	for item, ok := walk.Next(); ok; item, ok = walk.Next() {
		c := item.change
		if c.KV == nil {
			continue
		}
		f := store.ReadKeyValue(c.KV)
		if i, replaced := newest[string(f.Key)]; replaced {
			delete(newest, string(f.Key))
			l.Values[i].Present = false
			// The changes of the compacted revision itself can still be watched.
			l.Compact = max(l.Compact, f.Mod, l.Values[i].Revision.Main+1)
		}
		var valueErr *ValueError
		if _, err := v.store.WholeOf(c); errors.As(err, &valueErr) {
			newest[string(f.Key)] = len(l.Values)
			l.Values = append(l.Values, LostValue{valueErr, true})
		}
	}
	if len(newest) > 0 {
		l.Compact = v.Revision() + 1
	}
	slices.SortFunc(l.Values, func(a, b LostValue) int { return a.Revision.Compare(b.Revision) })
	return l
}

// Drop makes the state do without what it has lost, as the beginning of a new cluster. It does what
// a client could: one revision deletes the keys, and a compaction removes the history up to the
// last lost value. So nobody reads or watches a history with holes.
func (m *Machine) Drop(l Loss) {
	if !l.Any() {
		return
	}
	m.keys.SetAuthor(nil)
	for _, v := range l.Values {
		if v.Present {
			m.delete(v.Key)
		}
	}
	m.commit()
	m.keys.AdvanceTo(max(m.Revision(), l.Compact))
	if l.Compact > m.CompactRevision() {
		m.compactTo(l.Compact)
	}
}
