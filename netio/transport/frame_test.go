package transport

import (
	"bytes"
	"slices"
	"testing"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire/frame"
	"github.com/detcd/detcd/node/wire/links"
)

// wire returns the frames of messages as one peer would write them.
func wire(p *peer) []byte {
	var b []byte
	for {
		frames, _ := p.nextFrames(nil, nil, 1, true)
		if len(frames) == 0 {
			return b
		}
		for i := range frames {
			b = frames[i].Append(b)
		}
	}
}

func pattern(n, seed int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(i*7 + i>>8 + seed)
	}
	return b
}

// An urgent message that comes while a large one is on its way goes before the rest of that.
func TestFrames_UrgentOvertakes(t *testing.T) {
	p := &peer{}
	bulk, normal := pattern(5*frame.FragmentBytes, 1), pattern(3*frame.FragmentBytes, 2)
	var stream []byte
	step := func() {
		frames, _ := p.nextFrames(nil, nil, 1, true)
		for i := range frames {
			stream = frames[i].Append(stream)
		}
	}
	p.send(port.Bulk, bulk)
	step()
	p.send(port.Normal, normal)
	step()
	p.send(port.Urgent, []byte("heartbeat"))
	p.send(port.Urgent, []byte("vote"))
	p.send(port.Normal, []byte("after"))
	stream = append(stream, wire(p)...)
	r := frame.NewReader(bytes.NewReader(stream))
	for _, want := range [][]byte{[]byte("heartbeat"), []byte("vote"), normal, []byte("after"), bulk} {
		f, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(f.Payload, want) {
			t.Errorf("%d bytes %.20q arrived, want %d bytes %.20q", len(f.Payload), f.Payload, len(want), want)
		}
	}
}

func FuzzHandshake(f *testing.F) {
	f.Add(encodeHandshake(links.Handshake{Version: 1, Oldest: 1, Cluster: 2, From: 3, To: 4}))
	f.Add([]byte(handshakeMagic))
	f.Fuzz(func(t *testing.T, b []byte) {
		g, err := readHandshake(bytes.NewReader(b))
		if err != nil {
			return
		}
		again, err := decodeHandshake(encodeHandshake(g))
		if err != nil || again != g {
			t.Errorf("%+v became %+v, error %v", g, again, err)
		}
	})
}

func TestHandshake_DamageIsSeen(t *testing.T) {
	whole := encodeHandshake(links.Handshake{Version: 3, Oldest: 2, Verdict: links.WrongTarget, Cluster: 1 << 60, From: 7, To: 9})
	if len(whole) != handshakeBytes {
		t.Fatalf("%d bytes, want %d", len(whole), handshakeBytes)
	}
	for i := range whole {
		damaged := slices.Clone(whole)
		damaged[i] ^= 0x10
		if g, err := decodeHandshake(damaged); err == nil {
			t.Errorf("byte %d: %+v was read without an error", i, g)
		}
	}
}

// On a slow link, a whole frame would delay a heartbeat or a renewal by seconds.
func TestFrames_FitASmallBatch(t *testing.T) {
	p := &peer{}
	p.send(port.Normal, pattern(frame.FragmentBytes, 1))
	frames, _ := p.nextFrames(nil, nil, minBatchBytes, true)
	if len(frames) != 1 || len(frames[0].Payload) != minBatchBytes {
		t.Errorf("%d frames, the first of %d bytes", len(frames), len(frames[0].Payload))
	}
}
