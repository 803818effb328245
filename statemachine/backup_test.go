package statemachine

import (
	"bytes"
	"encoding/hex"
	"io"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/format"
)

func TestShipping_FollowsTheNotes(t *testing.T) {
	markOtherSeries.Expect(t)
	write := []*pb.InternalRaftRequest{{Put: &pb.PutRequest{Key: []byte("k")}}}
	m := New()
	for i, step := range []struct {
		Envelope
		want Shipping
	}{
		{Envelope{Raise: format.Backups}, Shipping{}},
		{Envelope{Requests: write, UnixMs: 5}, Shipping{}},
		{Envelope{Note: &ShipNote{History: "a"}, UnixMs: 10}, Shipping{"a", 0, 3, 10}},
		{Envelope{Note: &ShipNote{History: "b"}, UnixMs: 20}, Shipping{"a", 0, 3, 10}},
		{Envelope{Note: &ShipNote{History: "a", Shipped: 3}, UnixMs: 30}, Shipping{"a", 3, 3, 0}},
		{Envelope{Requests: write, UnixMs: 40}, Shipping{"a", 3, 6, 40}},
		{Envelope{Requests: write, UnixMs: 50}, Shipping{"a", 3, 7, 40}},
		{Envelope{Note: &ShipNote{History: "a", Shipped: 6}, UnixMs: 45}, Shipping{"a", 6, 7, 45}},
		// The bucket was emptied.
		{Envelope{Note: &ShipNote{History: "a"}, UnixMs: 60}, Shipping{"a", 0, 7, 45}},
		{Envelope{Note: &ShipNote{History: "b", Ends: true}}, Shipping{"a", 0, 7, 45}},
		{Envelope{Note: &ShipNote{History: "a", Ends: true}}, Shipping{}},
		{Envelope{Note: &ShipNote{History: "a", Shipped: 7}}, Shipping{}},
	} {
		index := uint64(i + 1)
		step.Origin = Origin{Proposer: 1, Incarnation: 1, Sequence: index}
		e, err := Decode(step.Encode(format.Backups), format.Backups)
		if err != nil {
			t.Fatal(err)
		}
		m.Apply(index, 2, e, false)
		snapshot, _ := io.ReadAll(m.Publish().Snapshot())
		restored, err := Restore(bytes.NewReader(snapshot))
		if err != nil || m.Shipping() != step.want || restored.Shipping() != step.want {
			t.Fatalf("entry %d leaves %+v, not %+v (%v)", index, m.Shipping(), step.want, err)
		}
	}
}

func TestShipping_EncodingStays(t *testing.T) {
	e := Envelope{Origin: Origin{Proposer: 1, Incarnation: 2, Sequence: 3}, UnixMs: 4,
		Note: &ShipNote{History: "h", Shipped: 5, Ends: true}}
	data := e.Encode(format.Backups)
	if got := hex.EncodeToString(data); got != "0b440102030401680501" {
		t.Errorf("a note is written as %s", got)
	}
	if got := hex.EncodeToString((&Shipping{"h", 1, 2, 3}).append(nil)); got != "0168010206" {
		t.Errorf("the state is written as %s", got)
	}
	data[0] = byte(format.Findings)
	if _, err := Decode(data, format.Backups); err == nil {
		t.Error("a note is read in a version that has none")
	}
}
