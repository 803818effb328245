package statemachine

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/store/storetest"
)

// memoryFiles are files of values that keep all they are given.
type memoryFiles struct {
	kvs     [][]byte
	reads   int
	lost    bool         // all of them
	reading func() error // unless nil, it takes the place of a read
}

func (f *memoryFiles) ReadExtent(at store.Extent, _ int, _ func() ([]byte, error)) ([]byte, error) {
	if f.reads++; f.lost {
		return nil, errors.New("the file is lost")
	}
	if f.reading != nil {
		return nil, f.reading()
	}
	return f.kvs[at.Offset], nil
}

// writeOut does what a member's lane does with values that are to leave the memory.
func (f *memoryFiles) writeOut(m *Machine) {
	found := m.Unwritten(0, 1<<30)
	pieces := make([]store.Extent, len(found))
	for i := range found {
		pieces[i] = store.Extent{File: 1, Offset: int64(len(f.kvs)), Bytes: 1}
		f.kvs = append(f.kvs, found[i].KeyValue)
	}
	m.Written(found, pieces)
}

// Small values stay in the blocks until these take more than they may. Then new ones lie outside, and a
// compaction has the older ones follow.
func TestStore_SmallValuesLeaveWhatIsCrowded(t *testing.T) {
	g := &grown{t: t, m: New()}
	files := &memoryFiles{}
	g.m.SetExternal(store.External{From: 1024, Budget: 512 << 10, SmallFrom: 256,
		Files: storetest.Files(files.ReadExtent)})
	g.m.setFormat(format.ValueFiles)
	const keys = 5000
	value := strings.Repeat("v", 300)
	for i := range keys {
		g.put(fmt.Sprint("/k/", i), value)
	}
	if kept := g.m.store.Stats().BlockBytes; kept < 512<<10 || kept > 1100<<10 {
		t.Errorf("the blocks take %d KiB, and may take 512 before small values leave", kept>>10)
	}
	files.writeOut(g.m)
	for i := range 10 { // tiny ones stay
		g.put(fmt.Sprint("/tiny/", i), "tiny")
	}
	if out := g.m.ValuesInMemory(); out != 0 {
		t.Errorf("%d bytes of tiny values lie outside", out)
	}
	before := g.m.store.Stats().BlockBytes
	g.compact(g.m.Revision())
	g.settle(100)
	files.writeOut(g.m)
	if kept := g.m.store.Stats().BlockBytes; kept > 560<<10 || kept >= before {
		t.Errorf("after a compaction the blocks take %d KiB, before it %d", kept>>10, before>>10)
	}
	v := g.m.Published()
	if v.ScanStateHash() != v.StateHash() || v.Keys() != keys+10 {
		t.Errorf("%d keys are left, or others", v.Keys())
	}
	for i := range keys {
		kv, err := g.m.store.KeyValue(g.m.keys.Current([]byte(fmt.Sprint("/k/", i))))
		if err != nil || string(kv.GetValue()) != value {
			t.Fatalf("key %d has %q: %v", i, kv.GetValue(), err)
		}
	}
}

// The collector moves a value and removes its file while a reader is on its way there.
func TestStore_AReadFollowsAValueThatMoves(t *testing.T) {
	mark.Named("a value moves while it is being read from a value file").Expect(t)
	g, files := &grown{t: t, m: New()}, &memoryFiles{}
	g.m.SetExternal(store.External{From: 1, Files: storetest.Files(files.ReadExtent)})
	g.m.setFormat(format.ValueFiles)
	g.put("k", "value")
	files.writeOut(g.m)
	files.reading = func() error {
		files.reading = nil
		g.m.Moved(g.m.Publish().Extents(1), []store.Extent{{File: 2, Bytes: 1}})
		return errors.New("the file was removed")
	}
	kv, err := g.m.store.KeyValue(g.m.keys.Current([]byte("k")))
	if string(kv.GetValue()) != "value" {
		t.Errorf("the value is %q: %v", kv.GetValue(), err)
	}
}
