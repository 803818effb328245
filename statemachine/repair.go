package statemachine

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/store"
)

// A value in a file can be corrupt. The reader that detects this calls External.Damaged. A version
// has the same value on all members, so a peer can supply a copy.

// CheckValues scrubs about budget bytes of values in files. from is 0 or the previous call's next,
// which is 0 at the end. err is the ValueError of the first corrupt value; each one is reported to
// External.Damaged. The view must be pinned. Any goroutine may call it. It waits for the disk.
func (v *View) CheckValues(from uint32, budget int64) (next uint32, err error) {
	return v.keys.CheckValues(from, budget)
}

// ValueAt returns the encoded key-value that was written at rev, or nil. Any goroutine may call it.
// It waits for the disk.
func (v *View) ValueAt(key []byte, rev store.Revision) ([]byte, error) {
	ver := v.keys.VersionAt(key, rev)
	if ver == nil || ver.Deleted() {
		return nil, nil
	}
	return v.store.WholeOf(ver.Change())
}

// FileOnlyBytes returns the size in bytes of a version's key-value, or 0 if an intact one is in
// memory.
func (m *Machine) FileOnlyBytes(key []byte, rev store.Revision) int {
	if v := m.keys.VersionAt(key, rev); v != nil && !m.store.IntactInMemory(v) {
		return v.Size()
	}
	return 0
}

// RepairValue repairs a corrupt value with a copy. It returns false if the copy does not match.
func (m *Machine) RepairValue(key []byte, rev store.Revision, kv []byte) bool {
	v := m.keys.VersionAt(key, rev)
	if v == nil || m.store.IntactInMemory(v) {
		return true // no repair is needed any more
	}
	return m.store.RepairValue(v, kv)
}

// RepairFromCache is like RepairValue, with the cached copy. It returns false if there is none.
func (m *Machine) RepairFromCache(key []byte, rev store.Revision) bool {
	v := m.keys.VersionAt(key, rev)
	return v != nil && m.RepairValue(key, rev, m.store.Cached(v))
}

// LastNamedFile returns the highest value file number that the restored snapshot references. That
// file may be missing.
func (m *Machine) LastNamedFile() uint32 { return m.store.LastNamedFile() }

// Loss lists the unreadable values of a state.
type Loss struct {
	Values []LostValue // oldest first
	// Compact is the first revision at which none of them is visible, once the keys with a lost
	// current value are deleted.
	Compact int64
}

// LostValue is an unreadable value.
type LostValue struct {
	*store.ValueError
	// Present is set if this is the key's current value.
	Present bool
}

// Any reports whether any value is lost.
func (l *Loss) Any() bool { return len(l.Values) > 0 }

// maxListedKeys limits the keys that Loss.String lists, for current and for older values each.
var maxListedKeys = mark.NewThreshold("statemachine.maxListedKeys", 1, 20)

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
		if more := len(keys) - maxListedKeys.Get(); more > 0 {
			keys = append(keys[:maxListedKeys.Get()], fmt.Sprintf("and %d more", more))
		}
		label := "older values of these keys are lost: "
		if present {
			label = "the values of these keys are lost: "
		}
		parts = append(parts, label+strings.Join(keys, ", "))
	}
	return strings.Join(parts, "; ")
}

// Loss reads all values in files, and returns the unreadable ones.
func (v *View) Loss() (l Loss) {
	newest := map[string]int{} // index in l.Values, for keys whose latest version so far is lost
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
			// The changes of the compact revision itself can still be watched.
			l.Compact = max(l.Compact, f.Mod, l.Values[i].Revision.Main+1)
		}
		var valueErr *store.ValueError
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

// DropLostValues removes lost values, for the start of a new cluster. As a client could, it deletes
// the keys in one revision, and compacts past the last lost value. So reads and watches see no
// gaps.
func (m *Machine) DropLostValues(l Loss) {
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
