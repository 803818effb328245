package wire

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// asLibrary encodes a message with the protobuf library.
func asLibrary(t testing.TB, m *raftpb.Message) []byte {
	t.Helper()
	b, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return append([]byte{KindRaft}, b...)
}

func TestRaftMessagesAreWrittenAsTheLibraryDoes(t *testing.T) {
	chance := rand.New(rand.NewPCG(1, 2))
	number := func() *uint64 {
		if chance.IntN(3) == 0 {
			return nil
		}
		return new(chance.Uint64() >> chance.IntN(65))
	}
	some := func() []byte {
		if chance.IntN(3) == 0 {
			return nil
		}
		return bytes.Repeat([]byte{byte(chance.Uint32())}, chance.IntN(3)*chance.IntN(100))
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
			Context:    some(),
		}
		if chance.IntN(9) > 0 {
			m.Type = raftpb.MessageType(chance.IntN(24)).Enum()
		}
		if chance.IntN(2) > 0 {
			m.Reject = new(chance.IntN(2) > 0)
		}
		for range chance.IntN(3) {
			e := &raftpb.Entry{Term: number(), Index: number(), Data: some()}
			if chance.IntN(2) > 0 {
				e.Type = raftpb.EntryType(chance.IntN(3)).Enum()
			}
			m.Entries = append(m.Entries, e)
		}
		switch chance.IntN(20) {
		case 0:
			m.Snapshot = &raftpb.Snapshot{Data: some()}
		case 1:
			m.Responses = []*raftpb.Message{{To: number()}}
		}
		b := EncodeRaft(m)
		if want := asLibrary(t, m); !bytes.Equal(b, want) {
			t.Fatalf("%v\nis written as %x\nwant          %x", m, b, want)
		}
		if got, err := DecodeRaft(b[1:]); err != nil || !proto.Equal(got, m) {
			t.Fatalf("%v\nis read as %v, %v", m, got, err)
		}
	}
}

// DecodeRaft accepts, rejects and decodes any input as the protobuf library does.
func FuzzRaftMessagesAreReadAsTheLibraryDoes(f *testing.F) {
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
		f.Add(asLibrary(f, m)[1:])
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
		refused := proto.Unmarshal(b, &want)
		got, err := DecodeRaft(b)
		if (err == nil) != (refused == nil) {
			t.Fatalf("%x: %v, the library says %v", b, err, refused)
		}
		if err == nil && !proto.Equal(got, &want) {
			t.Fatalf("%x is read as %v, want %v", b, got, &want)
		}
	})
}
