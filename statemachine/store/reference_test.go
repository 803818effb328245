package store

import (
	"bytes"
	"testing"
)

func TestNamed_IsReadAsWritten(t *testing.T) {
	s := New()
	s.SetExternal(External{From: 1})
	f := KeyValue{Key: []byte("k"), Value: make([]byte, 300), Create: 2, Mod: 2, Number: 1}
	c := s.Put(s.NewChain(), 0, Signature{}, &f, -1).Change()
	if data, file := s.AppendNamed(nil, c, 2); data != nil || file != 0 {
		t.Fatalf("a value that is in memory only is named as %x, in file %d", data, file)
	}
	piece := Extent{File: 300, Bytes: 200, Offset: 1 << 40}
	s.Written(s.Unwritten(0, 1), []Extent{piece})
	data, file := s.AppendNamed(nil, c, 2)
	var got Change
	if !got.ReadNamed(data) || file != piece.File {
		t.Fatalf("%x, in file %d, can't be read", data, file)
	}
	if *got.handle != handleOf(f.Append(nil)) || got.location.extent != piece || !bytes.Equal(got.KV, c.KV) {
		t.Errorf("%x is read as %+v, %+v, %x", data, got.handle, got.location, got.KV)
	}
	for cut := range len(data) - len(c.KV) {
		if new(Change).ReadNamed(data[:cut]) {
			t.Errorf("the first %d bytes are taken for a whole name", cut)
		}
	}
}
