package statemachine

import (
	"bytes"
	"encoding/hex"
	"io"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

func TestBackupProgress_FollowsTheNotes(t *testing.T) {
	markOtherSeries.Expect(t)
	write := []*pb.InternalRaftRequest{{Put: &pb.PutRequest{Key: []byte("k")}}}
	state := func(uploaded, written uint64, since int64) BackupProgress {
		return BackupProgress{History: "a", Uploaded: uploaded, Written: written,
			SinceUnixMs: since}
	}
	m := New()
	for i, step := range []struct {
		logentry.Proposal
		want BackupProgress
	}{
		{logentry.Proposal{Raise: format.Backups}, BackupProgress{}},
		{logentry.Proposal{Requests: write, UnixMs: 5}, BackupProgress{}},
		{logentry.Proposal{Note: &logentry.BackupNote{History: "a"}, UnixMs: 10}, state(0, 3, 10)},
		{logentry.Proposal{Note: &logentry.BackupNote{History: "b"}, UnixMs: 20}, state(0, 3, 10)},
		{logentry.Proposal{Note: &logentry.BackupNote{History: "a", Uploaded: 3}, UnixMs: 30},
			state(3, 3, 0)},
		{logentry.Proposal{Requests: write, UnixMs: 40}, state(3, 6, 40)},
		{logentry.Proposal{Requests: write, UnixMs: 50}, state(3, 7, 40)},
		{logentry.Proposal{Note: &logentry.BackupNote{History: "a", Uploaded: 6}, UnixMs: 45},
			state(6, 7, 45)},
		// The bucket was emptied.
		{logentry.Proposal{Note: &logentry.BackupNote{History: "a"}, UnixMs: 60}, state(0, 7, 45)},
		{logentry.Proposal{Note: &logentry.BackupNote{History: "b", Ends: true}}, state(0, 7, 45)},
		{logentry.Proposal{Note: &logentry.BackupNote{History: "a", Ends: true}}, BackupProgress{}},
		{logentry.Proposal{Note: &logentry.BackupNote{History: "a", Uploaded: 7}},
			BackupProgress{}},
	} {
		index := uint64(i + 1)
		step.Origin = logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: index}
		e, err := logentry.Decode(step.Encode(format.Backups), format.Backups)
		if err != nil {
			t.Fatal(err)
		}
		m.Apply(index, 2, e, false)
		snapshot, _ := io.ReadAll(m.Publish().Snapshot())
		restored, err := Restore(bytes.NewReader(snapshot))
		if err != nil || m.BackupProgress() != step.want || restored.BackupProgress() != step.want {
			t.Fatalf("entry %d leaves %+v, not %+v (%v)", index, m.BackupProgress(), step.want, err)
		}
	}
}

func TestBackupProgress_EncodingStays(t *testing.T) {
	e := logentry.Proposal{Origin: logentry.Origin{Proposer: 1, Incarnation: 2, Sequence: 3},
		UnixMs: 4,
		Note:   &logentry.BackupNote{History: "h", Uploaded: 5, Ends: true}}
	data := e.Encode(format.Backups)
	if got := hex.EncodeToString(data); got != "0b440102030401680501" {
		t.Errorf("a note is written as %s", got)
	}
	state := BackupProgress{History: "h", Uploaded: 1, Written: 2, SinceUnixMs: 3}
	if got := hex.EncodeToString(state.append(nil, format.FileNames)); got != "0168010206" {
		t.Errorf("the state is written as %s", got)
	}
	data[0] = byte(format.ReadSets)
	if _, err := logentry.Decode(data, format.Backups); err == nil {
		t.Error("a note is read in a version that has none")
	}
}

func TestBackupProgress_RecordsUploadsFromFormat14On(t *testing.T) {
	uploads := logentry.Uploads{Last: 2, LastID: 1, Revision: 2, FullBackup: "b",
		FullBackupBytes: 3, Etcd: "e",
		EtcdBytes: 4, LogBytes: 5, Recipients: 6}
	for _, c := range []struct {
		version format.Version
		encoded string
		want    logentry.Uploads
	}{
		{format.FileNames, "0d0401010301680200", logentry.Uploads{}},
		{format.BackupLinks, "0e04010103016802000201040162060165080a06", uploads},
	} {
		m := New()
		var data []byte
		for i, e := range []logentry.Proposal{{Raise: c.version},
			{Note: &logentry.BackupNote{History: "h"}},
			{Note: &logentry.BackupNote{History: "h", Uploaded: 2, Uploads: uploads}}} {
			e.Origin = logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: uint64(i + 1)}
			data = e.Encode(c.version)
			decoded, err := logentry.Decode(data, c.version)
			if err != nil {
				t.Fatal(err)
			}
			m.Apply(e.Sequence, 2, decoded, false)
		}
		restored, err := Restore(m.Publish().Snapshot())
		if err != nil || restored.BackupProgress().Uploads != c.want || hex.EncodeToString(data) != c.encoded {
			t.Errorf("format %d: note %x leaves %+v, error %v", c.version, data, m.BackupProgress(), err)
		}
	}
}
