package statemachine_test

import (
	"bytes"
	"errors"
	"io"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/store/storetest"
)

// valueFiles are files of values in memory. Pieces are in files of a few; a difference is what is left
// of two key-values where they are equal from the front.
type valueFiles struct {
	pieces map[store.Extent]piece
	next   store.Extent
	fails  error
}

type piece struct {
	data   []byte
	shared int // bytes that are the base's
}

func newValueFiles() *valueFiles {
	return &valueFiles{pieces: map[store.Extent]piece{}, next: store.Extent{File: 1}}
}

func (f *valueFiles) add(p piece) store.Extent {
	at := f.next
	at.Bytes = uint32(len(p.data)) + 1
	f.pieces[at] = p
	if f.next.Offset += int64(at.Bytes); f.next.Offset > 40 {
		f.next = store.Extent{File: f.next.File + 1}
	}
	return at
}

func (f *valueFiles) ReadExtent(at store.Extent, size int, base func() ([]byte, error)) ([]byte, error) {
	p, ok := f.pieces[at]
	switch {
	case f.fails != nil:
		return nil, f.fails
	case !ok:
		return nil, errors.New("it was removed")
	case p.shared == 0:
		return bytes.Clone(p.data), nil
	}
	from, err := base()
	if err != nil {
		return nil, err
	}
	return append(bytes.Clone(from[:p.shared]), p.data...), nil
}

// outside draws which values a machine keeps outside, and whether it makes room as it is built.
func (f *valueFiles) outside(t *rapid.T) store.External {
	o := store.External{From: rapid.IntRange(0, 3).Draw(t, "outside from"),
		Files: storetest.Files(f.ReadExtent)}
	if rapid.Bool().Draw(t, "small values leave") {
		o.Budget, o.SmallFrom = 1, rapid.IntRange(1, max(1, o.From)).Draw(t, "small ones from")
	}
	o.AgingFrom = rapid.IntRange(0, 1).Draw(t, "replaced ones from")
	if rapid.Bool().Draw(t, "written as the machine is built") {
		o.Write, o.Memory = f.write, int64(rapid.IntRange(0, 30).Draw(t, "memory"))
	}
	return o
}

func (f *valueFiles) write(values []store.Unwritten) (pieces []store.Extent, _ error) {
	for _, u := range values {
		pieces = append(pieces, f.add(piece{data: bytes.Clone(u.KeyValue)}))
	}
	return pieces, nil
}

// moveValues does a part of what a member does with its values.
func (w *twins) moveValues(t *rapid.T) {
	m := w.machine(t)
	for _, r := range m.Replaced() {
		kv, newer, err := r.Read()
		if err != nil {
			t.Fatal(err)
		}
		shared := 0
		for shared < min(len(kv), len(newer)) && kv[shared] == newer[shared] {
			shared++
		}
		if shared > 0 && rapid.Bool().Draw(t, "differs") {
			m.MarkDelta(r, w.files.add(piece{data: bytes.Clone(kv[shared:]), shared: shared}))
		}
	}
	found := m.Unwritten(int64(rapid.IntRange(0, 20).Draw(t, "kept")), int64(rapid.IntRange(1, 100).Draw(t, "most")))
	pieces, _ := w.files.write(found)
	m.Written(found, pieces)
	file := uint32(rapid.IntRange(1, int(w.files.next.File)).Draw(t, "cleaned"))
	w.files.next = store.Extent{File: w.files.next.File + 1} // it is not written to any more
	moving := m.Publish().Extents(file)
	var to []store.Extent
	var bytes int64
	for _, p := range moving {
		bytes += int64(p.Bytes)
		to = append(to, w.files.add(w.files.pieces[p.Extent]))
	}
	if need := m.FileUse(file).Bytes; need != bytes {
		t.Fatalf("of file %d %d bytes are needed, and %d are there", file, need, bytes)
	}
	m.Moved(moving, to)
	if need := m.FileUse(file).Bytes; need != 0 {
		t.Fatalf("of file %d %d bytes are needed after all have moved", file, need)
	}
}

// aged are replaced values that are in the files, of which their machine does not know yet.
type aged struct {
	machine *statemachine.Machine
	found   *store.Aging
	pieces  []store.Extent
}

// age writes replaced values. The next time it tells their machine, which has gone on by then.
func (w *twins) age(t *rapid.T) {
	if a := w.aged; a != nil {
		a.machine.Aged(a.found, a.pieces)
		w.aged = nil
		return
	}
	m := w.machine(t)
	if found := m.Aging(0, int64(rapid.IntRange(1, 10_000).Draw(t, "most"))); found != nil {
		w.aged = &aged{machine: m, found: found}
		for _, kv := range found.KeyValues() {
			w.aged.pieces = append(w.aged.pieces, w.files.add(piece{data: bytes.Clone(kv)}))
		}
	}
}

// find has the leader make the read set of a request: of its newest view, or of one that is held.
func (w *twins) find(t *rapid.T, r *pb.InternalRaftRequest) *pb.InternalRaftRequest {
	if needs, _ := w.leader.NeedsReadSet(r); !needs {
		return r
	}
	view := w.leader.Publish()
	if len(w.held) > 0 && rapid.Bool().Draw(t, "old findings") {
		view = w.held[rapid.IntRange(0, len(w.held)-1).Draw(t, "of")].view
	}
	with, err := view.WithReadSet(r)
	if err != nil {
		t.Fatal(err)
	}
	return with
}

func namingSnapshotOf(t *rapid.T, m *statemachine.Machine) []byte {
	r := m.Publish().Snapshot()
	r.ReferenceFiles = true
	data, err := io.ReadAll(r)
	if err := errors.Join(err, r.Close()); err != nil {
		t.Fatalf("snapshot: %v", err)
	}
	files, err := statemachine.SnapshotFiles(bytes.NewReader(data), format.Newest)
	if err != nil || !slices.Equal(files, r.Files()) {
		t.Fatalf("the files %v were named, and %v are read back, error %v", r.Files(), files, err)
	}
	return data
}

// nextLoaded is the next event with its values.
func nextLoaded(t *rapid.T, it *mvcc.EventIterator) (mvcc.Event, bool) {
	e, ok := it.Next()
	if ok {
		if err := e.Load(true); err != nil {
			t.Fatal(err)
		}
	}
	return e, ok
}
