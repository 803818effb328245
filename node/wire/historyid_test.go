package wire

import (
	"bytes"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

func TestSeal_RoundTrip(t *testing.T) {
	plain := EncodeRaft(&raftpb.Message{Term: new(uint64(7))})
	if got, history, err := Unseal(plain); err != nil || history != 0 || !bytes.Equal(got, plain) {
		t.Errorf("unsealed: % x, history %x, %v", got, history, err)
	}
	sealed := Seal(bytes.Clone(plain), 1<<63+1)
	got, history, err := Unseal(sealed)
	if err != nil || history != 1<<63+1 || Kind(got) != KindRaft || !bytes.Equal(got[1:], plain[1:]) {
		t.Errorf("sealed: % x, history %x, %v", got, history, err)
	}
	var m raftpb.Message
	if err := proto.Unmarshal(sealed[1:], &m); err != nil || m.GetTerm() != 7 {
		t.Errorf("as a protobuf: %v, %v", &m, err)
	}
	if _, _, err := Unseal(sealed[:SealBytes]); err == nil {
		t.Error("a truncated message is accepted")
	}
}
