package frame

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/detcd/detcd/node/port"
)

// wire returns the frames of a message as they go over the wire.
func wire(class port.Class, message []byte) (b []byte) {
	for offset, over := 0, false; !over; {
		var f Frame
		f, offset = Cut(class, message, offset)
		b = f.Append(b)
		over = f.Flags&Last != 0
	}
	return b
}

func TestFrames_CarryMessagesOfAllSizes(t *testing.T) {
	for _, n := range []int{0, 1, 15, FragmentBytes - 1, FragmentBytes, FragmentBytes + 1, 2 * FragmentBytes, 2*maxInitialBytes.Get() + 3} {
		want := make([]byte, n)
		for i := range want {
			want[i] = byte(i*7 + i>>8 + n)
		}
		r := NewReader(bytes.NewReader(wire(port.Normal, want)))
		f, err := r.Next()
		if err != nil {
			t.Fatalf("%d bytes: %v", n, err)
		}
		if f.Class != port.Normal || !bytes.Equal(f.Payload, want) {
			t.Errorf("%d bytes: %d bytes of class %d arrived, or others", n, len(f.Payload), f.Class)
		}
		if len(f.Payload) > maxInitialBytes.Get() && cap(f.Payload) > n {
			t.Errorf("%d bytes: %d were allocated", n, cap(f.Payload))
		}
		if _, err := r.Next(); err != io.EOF {
			t.Errorf("%d bytes: error %v at the end, want io.EOF", n, err)
		}
	}
}

func TestFrames_DamageIsSeen(t *testing.T) {
	whole := wire(port.Normal, []byte("a message"))
	for i := range whole {
		for bit := range 8 {
			damaged := slices.Clone(whole)
			damaged[i] ^= 1 << bit
			if f, err := NewReader(bytes.NewReader(damaged)).Next(); err == nil {
				t.Fatalf("bit %d of byte %d: %q arrived without an error", bit, i, f.Payload)
			}
		}
	}
	for n := 1; n < len(whole); n++ {
		if _, err := NewReader(bytes.NewReader(whole[:n])).Next(); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Fatalf("error %v after %d of %d bytes, want io.ErrUnexpectedEOF", err, n, len(whole))
		}
	}
}

func TestFrames_OutOfTurnAreRefused(t *testing.T) {
	data := func(class port.Class, flags byte, total uint32, n int) Frame {
		return Frame{Kind: Data, Class: class, Flags: flags, Total: total, Payload: make([]byte, n)}
	}
	for name, frames := range map[string][]Frame{
		"goes on without a first":    {data(0, 0, 10, 5)},
		"first twice":                {data(0, First, 10, 5), data(0, First, 10, 5)},
		"last too early":             {data(0, First|Last, 10, 5)},
		"not last at the end":        {data(0, First, 5, 5)},
		"longer than it said":        {data(0, First, 10, 5), data(0, Last, 10, 6)},
		"another total":              {data(0, First, 10, 5), data(0, Last, 11, 6)},
		"class unknown":              {data(3, First|Last, 5, 5)},
		"flag unknown":               {data(0, 4|First|Last, 5, 5)},
		"larger than a message":      {data(0, First, port.MaxMessageBytes+1, 5)},
		"kind unknown":               {{Kind: 9}},
		"ping of a length":           {{Kind: Ping, Total: 7, Payload: make([]byte, 7)}},
		"ping of a class":            {{Kind: Ping, Class: 1, Total: 8, Payload: make([]byte, 8)}},
		"fragment that is too large": {data(0, First|Last, FragmentBytes+1, FragmentBytes+1)},
	} {
		var b []byte
		for i := range frames {
			b = frames[i].Append(b)
		}
		if _, err := NewReader(bytes.NewReader(b)).Next(); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: error %v, want ErrInvalid", name, err)
		}
	}
}

// A sender's word that a message is large must not cost memory.
func TestFrames_MemoryFollowsTheBytes(t *testing.T) {
	f := Frame{Kind: Data, Flags: First, Total: port.MaxMessageBytes, Payload: []byte("x")}
	r := NewReader(bytes.NewReader(f.Append(nil)))
	if _, err := r.Next(); !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	if c := cap(r.partial[0].buffer); c > maxInitialBytes.Get() {
		t.Errorf("%d bytes were allocated for one that came", c)
	}
}

func FuzzFrames(f *testing.F) {
	ping := Frame{Kind: Ping, Total: PingBytes, Payload: make([]byte, PingBytes)}
	seed := append(append(ping.Append(nil), wire(port.Urgent, []byte("urgent"))...), wire(port.Normal, nil)...)
	f.Add(seed)
	for _, part := range []Frame{
		{Kind: Data, Class: port.Bulk, Flags: First, Total: 7, Payload: []byte("abc")},
		{Kind: Data, Class: port.Normal, Flags: First | Last, Total: 2, Payload: []byte("de")},
		{Kind: Data, Class: port.Bulk, Flags: Last, Total: 7, Payload: []byte("fghi")},
	} {
		seed = part.Append(seed)
	}
	f.Add(seed)
	f.Add([]byte{1, 0, 3, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		r := NewReader(bytes.NewReader(b))
		arrived := 0
		for {
			f, err := r.Next()
			if err != nil {
				break
			}
			arrived += HeaderBytes + len(f.Payload)
		}
		if arrived > len(b) {
			t.Errorf("%d bytes of frames came from %d bytes", arrived, len(b))
		}
	})
}
