package etcddir

import (
	"encoding/base64"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk/disktest"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/store/storetest"
)

func put(key, value string) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: []byte(value)}}
}

func by(user string, revision uint64, r *pb.InternalRaftRequest) *pb.InternalRaftRequest {
	r.Header = &pb.RequestHeader{Username: user, AuthRevision: revision}
	return r
}

// begun is the state of a cluster with one member after the first entry, with some keys.
func begun(t *testing.T) *statemachine.Machine {
	t.Helper()
	members := []core.Peer{{ID: 7, Name: "one", PeerURLs: []string{"http://127.0.0.1:1"}}}
	with := statemachine.Imported{Revision: 1, Compacted: -1}
	offline.SetInitialState(&with, members)
	im, err := statemachine.NewImporter(with)
	if err != nil {
		t.Fatal(err)
	}
	m, err := im.Build()
	if err != nil {
		t.Fatal(err)
	}
	apply(m, put("a", "1"), put("b", "2"), put("a", "3"))
	m.RecoverAsNew(m.Published().Members(),
		m.Published().ConfState()) // forgets who has proposed what
	m.Rebase(1, 1)
	m.Publish()
	return m
}

// apply applies requests as entries of detcd's own log.
func apply(m *statemachine.Machine, requests ...*pb.InternalRaftRequest) {
	t := newReplayer(m, 7)
	for _, r := range requests {
		t.propose(logentry.NewBatch(logentry.Origin{}, []*pb.InternalRaftRequest{r}))
	}
	m.Publish()
}

// written makes a data directory of etcd's whose log has these requests behind what the database has. None of them is known to be committed.
func written(t *testing.T, requests ...*pb.InternalRaftRequest) string {
	t.Helper()
	return writtenAfter(t, begun(t), requests...)
}

// writtenAfter is written with another state in the database.
func writtenAfter(t *testing.T, m *statemachine.Machine, requests ...*pb.InternalRaftRequest) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "etcd")
	if err := Write(dir, m.Published(), 99, 1); err != nil {
		t.Fatal(err)
	}
	w, err := wal.Open(zap.NewNop(), filepath.Join(dir, "member", "wal"), &walpb.Snapshot{})
	if err != nil {
		t.Fatal(err)
	}
	if _, _, _, err := w.ReadAll(); err != nil {
		t.Fatal(err)
	}
	var entries []*raftpb.Entry
	add := func(data []byte) {
		entries = append(entries, &raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Index: new(uint64(len(entries) + 2)), Term: new(uint64(2)), Data: data})
	}
	add(nil)
	add([]byte("\x08\x01\x12\x03PUT\x1a\x0a/0/version\x22\x053.4.0")) // as 3.4 writes the cluster's version
	for _, r := range requests {
		data, err := proto.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		add(data)
	}
	if err := errors.Join(w.Save(&raftpb.HardState{Term: new(uint64(2)), Vote: new(uint64(7)), Commit: new(uint64(1))}, entries), w.Close()); err != nil {
		t.Fatal(err)
	}
	return dir
}

// read makes a state of a data directory of etcd's.
func read(t *testing.T, dir string) (*Dir, *statemachine.View) {
	t.Helper()
	d, m := readMachine(t, dir)
	return d, m.Published()
}

func readMachine(t *testing.T, dir string) (*Dir, *statemachine.Machine) {
	t.Helper()
	d, err := Open(dir, "")
	if err != nil {
		t.Fatal(err)
	}
	m, err := d.State(func(with *statemachine.Imported) error {
		offline.SetInitialState(with, []core.Peer{{ID: 8, Name: "new", PeerURLs: []string{"http://127.0.0.1:2"}}})
		with.Auth.TokenKey = []byte(statemachine.RestoredTokenKey)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	return d, m
}

func TestOpen_TakesWhatOnlyTheLogHas(t *testing.T) {
	requests := func() []*pb.InternalRaftRequest {
		return []*pb.InternalRaftRequest{
			put("c", "4"),
			{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("a")}},
			{LeaseGrant: &pb.LeaseGrantRequest{ID: 5, TTL: 100}},
			{Put: &pb.PutRequest{Key: []byte("d"), Value: []byte("5"), Lease: 5}},
			{Put: &pb.PutRequest{Key: []byte("e"), Value: []byte("6"), Lease: 6}}, // refused: there is no such lease
			{Compaction: &pb.CompactionRequest{Revision: 3}},
			{Txn: &pb.TxnRequest{
				Compare: []*pb.Compare{{Key: []byte("c"), Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{Version: 1}}},
				Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("f"), Value: []byte("7")}}}},
			}},
		}
	}
	dir := written(t, requests()...)
	before := disktest.Tree(t, dir)
	d, got := read(t, dir)
	if d.Self.ID != 7 || d.Self.Name != "one" || d.Stored != 1 || d.End.Index != 10 || d.End.Term != 2 {
		t.Errorf("found %+v", d)
	}
	m := begun(t)
	apply(m, requests()...)
	want := m.Published()
	for rev := int64(3); rev <= want.Revision(); rev++ {
		a, _, err := got.HashKV(rev)
		b, _, err2 := want.HashKV(rev)
		if err != nil || err2 != nil || a != b {
			t.Errorf("at revision %d the hash is %d (error %v), want %d (error %v)", rev, a, err, b, err2)
		}
	}
	if l, ok := got.Lease(5); got.Revision() != want.Revision() || got.CompactRevision() != 3 || !ok || l.TTL != 100 || len(got.LeaseKeys(5)) != 1 {
		t.Errorf("revision %d (want %d), compacted %d, lease %v with keys %q", got.Revision(), want.Revision(), got.CompactRevision(), l, got.LeaseKeys(5))
	}
	if index, term := got.Applied(); index != 2 || term != 2 || len(got.Members()) != 1 || got.Members()[0].ID != 8 {
		t.Errorf("as of entry %d of term %d, members %v", index, term, got.Members())
	}
	disktest.SameTree(t, before, disktest.Tree(t, dir))
}

// A new leader has written over the last entries of the log. Theirs count, and not those before.
func TestOpen_LeavesOutEntriesThatWereWrittenOver(t *testing.T) {
	dir := written(t, put("c", "kept"), put("d", "written over"), put("e", "written over"))
	w, err := wal.Open(zap.NewNop(), filepath.Join(dir, "member", "wal"), &walpb.Snapshot{})
	if err != nil {
		t.Fatal(err)
	}
	_, hard, _, unread := w.ReadAll()
	data, err := proto.Marshal(put("f", "in its place"))
	over := &raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Index: new(uint64(5)), Term: new(uint64(3)), Data: data}
	if err := errors.Join(unread, err, w.Save(hard, []*raftpb.Entry{over}), w.Close()); err != nil {
		t.Fatal(err)
	}
	d, got := read(t, dir)
	r, err := got.Range(&pb.RangeRequest{Key: []byte("c"), RangeEnd: []byte{0}})
	if err != nil || r.Len() != 2 || string(r.KeyValue(1).GetKey()) != "f" || d.End.Index != 5 || d.End.Term != 3 {
		t.Errorf("the log ends with %+v, and there are %v; error %v", d.End, r.Response(), err)
	}
}

// A process that is killed leaves half a write.
func TestOpen_ATornWriteEndsTheLog(t *testing.T) {
	dir := written(t, put("c", "4"), put("last", strings.Repeat("x", 1000)))
	logs, err := filepath.Glob(filepath.Join(dir, "member", "wal", "*.wal"))
	if err != nil || len(logs) != 1 {
		t.Fatal(logs, err)
	}
	b, err := os.ReadFile(logs[0])
	if err != nil {
		t.Fatal(err)
	}
	at := strings.LastIndex(string(b), "xxx")
	clear(b[at-600:])
	if err := os.WriteFile(logs[0], b, 0o600); err != nil {
		t.Fatal(err)
	}
	if d, got := read(t, dir); d.End.Index != 4 || got.Revision() != 5 {
		t.Errorf("the log ends with entry %d, revision %d", d.End.Index, got.Revision())
	}
	// Damage with more behind it is no torn write.
	b[strings.Index(string(b), "http://")] ^= 1
	if err := os.WriteFile(logs[0], b, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(dir, ""); err == nil || !strings.Contains(err.Error(), "crc mismatch") {
		t.Errorf("error %v", err)
	}
}

func TestOpen_UsersAreJudgedAsByEtcd(t *testing.T) {
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	encoded := base64.StdEncoding.EncodeToString(hash)
	dir := written(t,
		&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root", HashedPassword: encoded}},
		&pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
		&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "bob", Password: "old way"}},
		&pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "r"}},
		&pb.InternalRaftRequest{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: &authpb.Permission{PermType: authpb.READWRITE, Key: []byte("bob")}}},
		&pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "bob", Role: "r"}},
		&pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{}},
		by("bob", 7, put("bob", "allowed")),
		by("bob", 7, put("other", "not his")),
		by("root", 6, put("root", "before the last change")),
		put("nobody", ""),
		by("root", 7, put("root", "allowed")),
		by("bob", 7, &pb.InternalRaftRequest{AuthDisable: &pb.AuthDisableRequest{}}),
	)
	_, got := read(t, dir)
	if on, revision := got.Auth(); !on || revision != 7 || !got.HasRestoredTokenKey() {
		t.Errorf("authentication on %v, revision %d, key %q", on, revision, got.TokenKey())
	}
	for user, password := range map[string]string{"root": "secret", "bob": "old way"} {
		if h, _ := got.PasswordHash(user); bcrypt.CompareHashAndPassword(h, []byte(password)) != nil {
			t.Errorf("%s can't log in", user)
		}
	}
	r, err := got.Range(&pb.RangeRequest{Key: []byte("bob"), RangeEnd: []byte{0}})
	if err != nil {
		t.Fatal(err)
	}
	var keys []string
	for _, kv := range r.Response().GetKvs() {
		keys = append(keys, string(kv.Key)+"="+string(kv.Value))
	}
	if text := strings.Join(keys, " "); text != "bob=allowed root=allowed" {
		t.Errorf("the keys are %s", text)
	}
}

// etcd was killed with authentication on. The roles are in its database, the last puts in its log.
func TestOpen_RolesOfTheDatabaseJudgeTheLog(t *testing.T) {
	may := &authpb.Permission{PermType: authpb.READWRITE, Key: []byte("bob")}
	_, stored := readMachine(t, written(t,
		&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root"}},
		&pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
		&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "bob"}},
		&pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "r"}},
		&pb.InternalRaftRequest{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: may}},
		&pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "bob", Role: "r"}},
		&pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{}},
	))
	stored.Rebase(1, 1)
	before := stored.Publish().Revision()
	_, got := read(t, writtenAfter(t, stored, by("bob", 7, put("bob", "his")), by("bob", 7, put("a", "not his"))))
	r, err := got.Range(&pb.RangeRequest{Key: []byte("bob")})
	if err != nil || r.Len() != 1 || got.Revision() != before+1 {
		t.Errorf("revision %d after %d; his key: %v, error %v", got.Revision(), before, r, err)
	}
}

// Each member of a cluster is imported by itself, and all must begin with the same state. That
// includes the hashes of passwords, of which the log of etcd 3.4 has the plain text.
func TestOpen_GivesTheSameStateEachTime(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	dir := written(t,
		&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "ann", Password: "first"}},
		&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "bob", Password: "second"}},
		&pb.InternalRaftRequest{AuthUserChangePassword: &pb.AuthUserChangePasswordRequest{Name: "ann", Password: "second"}},
	)
	_, one := read(t, dir)
	_, other := read(t, dir)
	if one.StateHash() != other.StateHash() {
		t.Errorf("the states have the hashes %x and %x", one.StateHash(), other.StateHash())
	}
	ann, _ := one.PasswordHash("ann")
	bob, _ := one.PasswordHash("bob")
	if err := bcrypt.CompareHashAndPassword(ann, []byte("second")); err != nil || string(ann) == string(bob) {
		t.Errorf("the same password has the hashes %s and %s; error %v", ann, bob, err)
	}
}

func TestOpen_NeedsADirectoryOfEtcds(t *testing.T) {
	if _, err := Open(t.TempDir(), ""); !errors.Is(err, ErrNoDir) {
		t.Errorf("error %v", err)
	}
	dir := written(t)
	if err := Write(dir, begun(t).Published(), 1, 1); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("error %v", err)
	}
	if err := os.RemoveAll(filepath.Join(dir, "member", "wal")); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(dir, ""); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a log: error %v", err)
	}
}

func TestWrite_AfterAnInterruptionOnANewVolume(t *testing.T) {
	dir := t.TempDir()
	part := filepath.Join(dir, partialDirName)
	err := errors.Join(os.Mkdir(part, 0o700), os.Mkdir(filepath.Join(dir, "lost+found"), 0o700))
	if err != nil {
		t.Fatal(err)
	}
	state := begun(t).Published()
	err = Write(dir, state, 1, 1)
	if !errors.Is(err, ErrNotEmpty) || !strings.Contains(err.Error(), "remove "+part) {
		t.Fatalf("error %v", err)
	}
	if err := errors.Join(os.Remove(part), Write(dir, state, 1, 1)); err != nil {
		t.Fatal(err)
	}
	d, err := Open(dir, "")
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if want := state.Members()[0].ID; d.Self.ID != want {
		t.Errorf("member %x, want %x", d.Self.ID, want)
	}
}

// lostFiles are files of values that can't be read.
type lostFiles struct{}

func (lostFiles) ReadExtent(store.Extent, int, func() ([]byte, error)) ([]byte, error) {
	return nil, errors.New("the checksum is wrong")
}

func TestWrite_EndsAtAValueThatCantBeRead(t *testing.T) {
	m := begun(t)
	m.SetExternal(store.External{From: 100, Files: storetest.Files(lostFiles{}.ReadExtent)})
	apply(m, put("large", strings.Repeat("x", 200)))
	m.Written(m.Unwritten(0, 1<<20), []store.Extent{{File: 1, Bytes: 200}})
	dir := t.TempDir()
	var unread *store.ValueError
	if err := Write(dir, m.Publish(), 99, 1); !errors.As(err, &unread) || string(unread.Key) != "large" {
		t.Errorf("error %v, want one that names the key", err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v is left, error %v", left, err)
	}
}

// etcd syncs a file before it begins the next one. So only the last one can have a torn end.
func TestOpen_AFileThatIsNotTheLastEndsWell(t *testing.T) {
	defer func(was int64) { wal.SegmentSizeBytes = was }(wal.SegmentSizeBytes)
	wal.SegmentSizeBytes = 4096
	dir := written(t, put("c", "4"), put("long", strings.Repeat("x", 300_000)))
	logs, err := filepath.Glob(filepath.Join(dir, "member", "wal", "*.wal"))
	if err != nil || len(logs) != 2 {
		t.Fatal(logs, err)
	}
	if d, _ := read(t, dir); d.End.Index != 5 {
		t.Errorf("the log ends with entry %d", d.End.Index)
	}
	whole, err := os.ReadFile(logs[0])
	if err != nil {
		t.Fatal(err)
	}
	at := strings.Index(string(whole), "xxx")
	for name, damaged := range map[string][]byte{
		"cut":    whole[:at],
		"zeroed": slices.Concat(whole[:at], make([]byte, len(whole)-at)),
	} {
		if err := os.WriteFile(logs[0], damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(dir, ""); err == nil || !strings.Contains(err.Error(), filepath.Base(logs[0])) {
			t.Errorf("%s: error %v", name, err)
		}
	}
}
