package wire

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// encodeWithLibrary encodes a message with the protobuf library.
func encodeWithLibrary(t testing.TB, m *raftpb.Message) []byte {
	t.Helper()
	b, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return append([]byte{KindRaft}, b...)
}

func TestEncodeRaft_MatchesProtobuf(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	number := func() *uint64 {
		if rng.IntN(3) == 0 {
			return nil
		}
		return new(rng.Uint64() >> rng.IntN(65))
	}
	data := func() []byte {
		if rng.IntN(3) == 0 {
			return nil
		}
		return bytes.Repeat([]byte{byte(rng.Uint32())}, rng.IntN(3)*rng.IntN(100))
	}
	for range 5000 {
		m := &raftpb.Message{
			To:         number(),
			From:       number(),
			Term:       number(),
			LogTerm:    number(),
			Index:      number(),
			Commit:     number(),
			Vote:       number(),
			RejectHint: number(),
			Context:    data(),
		}
		if rng.IntN(9) > 0 {
			m.Type = raftpb.MessageType(rng.IntN(24)).Enum()
		}
		if rng.IntN(2) > 0 {
			m.Reject = new(rng.IntN(2) > 0)
		}
		for range rng.IntN(3) {
			e := &raftpb.Entry{Term: number(), Index: number(), Data: data()}
			if rng.IntN(2) > 0 {
				e.Type = raftpb.EntryType(rng.IntN(3)).Enum()
			}
			m.Entries = append(m.Entries, e)
		}
		switch rng.IntN(20) {
		case 0:
			m.Snapshot = &raftpb.Snapshot{Data: data()}
		case 1:
			m.Responses = []*raftpb.Message{{To: number()}}
		}
		b := EncodeRaft(m)
		if want := encodeWithLibrary(t, m); !bytes.Equal(b, want) {
			t.Fatalf("%v\nis written as %x\nwant          %x", m, b, want)
		}
		if got, err := DecodeRaft(b[1:]); err != nil || !proto.Equal(got, m) {
			t.Fatalf("%v\nis read as %v, %v", m, got, err)
		}
	}
}

// DecodeRaft accepts, rejects and decodes any input as the protobuf library does.
func FuzzDecodeRaft(f *testing.F) {
	for _, m := range []*raftpb.Message{
		{},
		{
			Type:    raftpb.MsgApp.Enum(),
			To:      new(uint64(1)),
			Entries: []*raftpb.Entry{{Term: new(uint64(1) << 63), Data: []byte("data")}, {}},
		},
		{Type: raftpb.MessageType(99).Enum(), Context: []byte{}, Reject: new(true)},
		{Entries: []*raftpb.Entry{{Type: raftpb.EntryType(9).Enum()}}},
	} {
		f.Add(encodeWithLibrary(f, m)[1:])
	}
	f.Add([]byte{0x10, 1, 0x10, 2})                                // a repeated field
	f.Add([]byte{0x12, 1, 0})                                      // a wrong wire type
	f.Add([]byte{0x90, 0, 1})                                      // an overlong tag
	f.Add([]byte{0x78, 1, 0x08, 2})                                // an unknown field
	f.Add([]byte{0x50, 2})                                         // a bool above 1
	f.Add([]byte{0x10})                                            // a truncated field
	f.Add(append([]byte{0x10}, bytes.Repeat([]byte{0xff}, 10)...)) // an unterminated varint
	f.Fuzz(func(t *testing.T, b []byte) {
		var want raftpb.Message
		wantErr := proto.Unmarshal(b, &want)
		got, err := DecodeRaft(b)
		if (err == nil) != (wantErr == nil) {
			t.Fatalf("%x: %v, the library says %v", b, err, wantErr)
		}
		if err == nil && !proto.Equal(got, &want) {
			t.Fatalf("%x is read as %v, want %v", b, got, &want)
		}
	})
}
