package recovery

import (
	"reflect"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage/wal"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]*Setting{
		" \n":                         nil,
		"a from=survivors":            {Name: "a"},
		"\ufeffa\r\n\tfrom=survivors": {Name: "a"},
		`a "from=/old disk/b.db" members=y,x keep-revisions=true`: {Name: "a", Source: File,
			From: "/old disk/b.db", Members: []string{"x", "y"}, KeepRevisions: true},
		"a from=s3://b/p?region=x identity=/k identity=/l to-time=2027-01-09T01:00:00+01:00": {
			Name: "a", Source: Bucket, From: "s3://b/p?region=x", IdentityFiles: []string{"/k", "/l"},
			Time: time.Date(2027, 1, 9, 0, 0, 0, 0, time.UTC)},
	} {
		if got, err := Parse(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, error %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		"from=survivors":                             "begin with a name",
		"../a from=survivors":                        "begin with a name",
		"a":                                          "needs from=",
		"a survivors":                                "KEY=VALUE",
		"a from=backup.db":                           "absolute path",
		`a from="/b c"`:                              "around a whole word",
		"a from=survivors from=/b":                   "twice",
		"a from=survivors member=x":                  "unknown key",
		"a from=survivors members=x,":                "separated by commas",
		"a from=/b to-revision=5":                    "needs a bucket",
		"a from=s3://b to-revision=0":                "positive",
		"a from=s3://b to-time=10m":                  "with its zone",
		"a from=s3://b to-revision=5 to-entry=5":     "only one",
		"a from=s3://b s3://key:secret@b/p?region=x": "unknown key",
	} {
		_, err := Parse(text)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got the error %v, want %q", text, err, want)
		}
	}
}

func logOf(committed uint64, terms ...wal.LogEnd) *Data {
	return &Data{Terms: append([]wal.LogEnd{{}}, terms...), Committed: committed}
}

// The simulator covers the usual rounds (sim/scenario/recoveries). These need a coincidence.
func TestDecide(t *testing.T) {
	const survivors, file = "r from=survivors", "r from=/backup.db"
	short := logOf(5, wal.LogEnd{Index: 9, Term: 2})
	later := logOf(5, wal.LogEnd{Index: 5, Term: 2}, wal.LogEnd{Index: 7, Term: 3})
	forked := logOf(6, wal.LogEnd{Index: 9, Term: 2})
	longer := logOf(8, wal.LogEnd{Index: 9, Term: 2})
	restored := &Data{Terms: []wal.LogEnd{{Index: 4, Term: 2}}, Restored: true}
	done := []string{(&Setting{Name: "r", From: "/backup.db"}).ID()}
	started := []*pb.Member{{Name: "a", PeerURLs: []string{"a"}}}
	for name, c := range map[string]struct {
		setting string
		a, b    Report
		list    []*pb.Member // of b
		action  Action
		reason  string
	}{
		"a later term wins": {survivors, Report{Data: later}, Report{Data: short}, nil,
			Build, ""},
		"a longer log loses": {survivors, Report{Data: short}, Report{Data: later}, nil,
			Wait, "b is restoring"},
		"a fork": {survivors, Report{Data: later}, Report{Data: forked}, nil,
			Wait, "lacks entries"},
		"a commit is missing": {survivors, Report{Data: later}, Report{Data: longer}, nil,
			Wait, "lacks entries"},
		"no data": {survivors, Report{}, Report{}, nil,
			Wait, "no listed member has data"},
		"two files": {file, Report{Backup: "1"}, Report{Backup: "2"}, nil,
			Wait, "different snapshot"},
		"a peer reads its data": {survivors, Report{Data: short}, Report{Surveying: true}, nil,
			Wait, "being read"},
		"a restore by hand": {file, Report{Backup: "1"}, Report{Data: restored}, nil,
			Wait, "by hand"},
		"a used name": {survivors, Report{Data: short, Done: done}, Report{}, nil,
			Wait, "other values"},
		"an unknown member": {file + " members=a,c", Report{Backup: "1"}, Report{}, nil,
			Wait, "not in --initial-cluster"},
		"an unlisted member waits": {survivors + " members=a", Report{Data: short, Claim: Built},
			Report{Data: short}, nil, Wait, "b must confirm"},
		"its old cluster dials": {file, Report{Backup: "1", Cluster: 1, Dialer: 1, Damaged: "x"},
			Report{}, nil, Wait, "tries to reach a"},
		"a rival has built": {file, Report{Backup: "1", Claim: Built},
			Report{Backup: "1", Claim: Built, Pledged: true}, nil, Wait, "give up"},
		"its place is taken": {file, Report{Cluster: 1, Data: short},
			Report{Cluster: 2, Done: done}, started, Wait, "no unstarted member"},
		"it was added without the setting": {file, Report{Cluster: 2, Data: short},
			Report{Cluster: 2, Done: done}, started, Remember, ""},
	} {
		setting, err := Parse(c.setting)
		if err != nil {
			t.Fatal(err)
		}
		a := core.Peer{Name: "a", PeerURLs: []string{"a"}}
		b := core.Peer{Name: "b", PeerURLs: []string{"b"}}
		plan := NewPlan(*setting, "a", []core.Peer{b, a})
		c.a.Plan = plan.Digest
		if c.list == nil {
			c.b.Plan = plan.Digest
		}
		d := plan.Decide([]*Response{{Peer: a, Report: &c.a},
			{Peer: b, Report: &c.b, MemberList: c.list}})
		if d.Action != c.action || !strings.Contains(d.Reason, c.reason) {
			t.Errorf("%s: got %+v, want action %d and %q", name, d, c.action, c.reason)
		}
	}
}

func TestDecide_AnUnrelatedClusterAtAnOldAddressIsIgnored(t *testing.T) {
	a := core.Peer{Name: "a", PeerURLs: []string{"a"}}
	plan := NewPlan(Setting{Name: "r", Members: []string{"a"}}, "a", []core.Peer{a})
	own := &Response{Peer: a, Report: &Report{Plan: plan.Digest, Cluster: 1, Data: logOf(0)}}
	for cluster, want := range map[uint64]Action{1: Wait, 2: Build} {
		other := &Response{Peer: core.Peer{PeerURLs: []string{"b"}}, Report: &Report{Cluster: cluster},
			MemberList: []*pb.Member{{PeerURLs: []string{"b"}, ClientURLs: []string{"b"}}}}
		if d := plan.Decide([]*Response{own, other}); d.Action != want {
			t.Errorf("beside cluster %d: got %+v, want action %d", cluster, d, want)
		}
	}
}
