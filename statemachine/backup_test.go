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
	state := func(shipped, written uint64, since int64) Shipping {
		return Shipping{History: "a", Shipped: shipped, Written: written, SinceUnixMs: since}
	}
	m := New()
	for i, step := range []struct {
		Envelope
		want Shipping
	}{
		{Envelope{Raise: format.Backups}, Shipping{}},
		{Envelope{Requests: write, UnixMs: 5}, Shipping{}},
		{Envelope{Note: &ShipNote{History: "a"}, UnixMs: 10}, state(0, 3, 10)},
		{Envelope{Note: &ShipNote{History: "b"}, UnixMs: 20}, state(0, 3, 10)},
		{Envelope{Note: &ShipNote{History: "a", Shipped: 3}, UnixMs: 30}, state(3, 3, 0)},
		{Envelope{Requests: write, UnixMs: 40}, state(3, 6, 40)},
		{Envelope{Requests: write, UnixMs: 50}, state(3, 7, 40)},
		{Envelope{Note: &ShipNote{History: "a", Shipped: 6}, UnixMs: 45}, state(6, 7, 45)},
		// The bucket was emptied.
		{Envelope{Note: &ShipNote{History: "a"}, UnixMs: 60}, state(0, 7, 45)},
		{Envelope{Note: &ShipNote{History: "b", Ends: true}}, state(0, 7, 45)},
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
	state := Shipping{History: "h", Shipped: 1, Written: 2, SinceUnixMs: 3}
	if got := hex.EncodeToString(state.append(nil, format.FileNames)); got != "0168010206" {
		t.Errorf("the state is written as %s", got)
	}
	data[0] = byte(format.Findings)
	if _, err := Decode(data, format.Backups); err == nil {
		t.Error("a note is read in a version that has none")
	}
}

func TestShipping_RecordsUploadsFromFormat14On(t *testing.T) {
	uploads := Uploads{Last: 2, LastID: 1, Revision: 2, Base: "b", BaseBytes: 3, Etcd: "e",
		EtcdBytes: 4, LogBytes: 5, Recipients: 6}
	for _, c := range []struct {
		version format.Version
		encoded string
		want    Uploads
	}{
		{format.FileNames, "0d0401010301680200", Uploads{}},
		{format.BackupLinks, "0e04010103016802000201040162060165080a06", uploads},
	} {
		m := New()
		var data []byte
		for i, e := range []Envelope{{Raise: c.version}, {Note: &ShipNote{History: "h"}},
			{Note: &ShipNote{History: "h", Shipped: 2, Uploads: uploads}}} {
			e.Origin = Origin{Proposer: 1, Incarnation: 1, Sequence: uint64(i + 1)}
			data = e.Encode(c.version)
			decoded, err := Decode(data, c.version)
			if err != nil {
				t.Fatal(err)
			}
			m.Apply(e.Sequence, 2, decoded, false)
		}
		restored, err := Restore(m.Publish().Snapshot())
		if err != nil || restored.Shipping().Uploads != c.want || hex.EncodeToString(data) != c.encoded {
			t.Errorf("format %d: note %x leaves %+v, error %v", c.version, data, m.Shipping(), err)
		}
	}
}
