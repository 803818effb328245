package main

import (
	"crypto/rand"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/minio/minio-go/v7"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/bucket/buckettest"
)

// startUndoing starts a member of its own cluster.
func startUndoing(t *testing.T, binary string, flags ...string) (undoing, *processCluster) {
	c := newCluster(t, binary, 1, flags...).start()
	c.leader()
	address := strings.TrimPrefix(c.clients[0], "http://")
	return undoing{t, address, connectAs(t, address, "")}, c
}

// awaitUpload waits until the bucket in the flags has the current revision.
func (u undoing) awaitUpload(from ...string) {
	u.Helper()
	args := append([]string{"restore", "none", fmt.Sprint("--to-revision=", u.do())}, from...)
	var said string
	uploaded := func() bool {
		var code int
		code, _, said = u.try(args...)
		return code == exitSuccess
	}
	if !processtest.Poll(suite.Timeout(), 200*time.Millisecond, uploaded) {
		u.Fatalf("the revision is not uploaded: %s", said)
	}
}

func (u undoing) compact() { u.ctl("compaction", "--physical", fmt.Sprint(u.do())) }

// save returns the path of a new snapshot file.
func (u undoing) save() string {
	path := filepath.Join(u.TempDir(), "backup.db")
	u.ctl("snapshot", "save", path)
	return path
}

// prints runs a command, which must succeed with these words in its output.
func (u undoing) prints(want string, args ...string) {
	u.Helper()
	if out := u.ctl(args...); !strings.Contains(out, want) {
		u.Errorf("%q prints\n%.2000s\nwant %q", args, out, want)
	}
}

func (u undoing) must(err error) {
	u.Helper()
	if err != nil {
		u.Fatal(err)
	}
}

func TestRestoreFrom_Bucket(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	key, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	bucket, keyFile := t.TempDir(), filepath.Join(t.TempDir(), "key.txt")
	u, _ := startUndoing(t, processtest.ThisBuild.Binary(t, "detcd"),
		"--backup-to=file://"+bucket, "--backup-recipient="+key.Recipient().String())
	u.must(os.WriteFile(keyFile, []byte(key.String()+"\r\n"), 0o600))
	from := func(command string) []string {
		return append(strings.Fields(command), "--from="+bucket, "--identity="+keyFile)
	}
	large := strings.Repeat(rand.Text(), 1000)
	u.do(clientv3.OpPut("app/a", "first")) // revision 2
	u.compact()
	u.awaitUpload(from("")...)
	u.do(clientv3.OpPut("app/a", "old"), clientv3.OpPut("app/b", large), clientv3.OpPut("app/c", "old"))
	beforeDeletion := time.Now().Truncate(time.Second).Add(time.Second)
	time.Sleep(time.Until(beforeDeletion))
	u.do(clientv3.OpDelete("app/", clientv3.WithPrefix()))
	u.do(clientv3.OpPut("other", "1"))
	u.compact()
	u.do(clientv3.OpPut("app/c", "newer"), clientv3.OpPut("app/d", "newer")) // revision 6
	u.compact()
	u.awaitUpload(from("")...)
	u.refused("`detcdctl restore --from BUCKET|FILE`", "restore", "app/", "--prefix", "--to-revision=3")

	const history = "2 PUT app/a\n3 PUT app/a\n3 PUT app/b\n3 PUT app/c\n" +
		"4 DELETE app/a\n4 DELETE app/b\n4 DELETE app/c\n6 PUT app/c\n6 PUT app/d\n"
	if got := u.ctl(from("history app/ --prefix")...); got != history {
		t.Errorf("the history is\n%swant\n%s", got, history)
	}
	u.prints("3 PUT app/b\n"+large+"\n4 DELETE", from("history app/b --values --since=1h")...)
	blamed := regexp.MustCompile(`^4 DELETE 2\S+ from 127.0.0.1\n.*old\n3 PUT 2.*\n.*first\n.*old\n$`)
	if got := u.ctl(from("blame app/a --limit=2")...); !blamed.MatchString(got) {
		t.Errorf("blame prints\n%s", got)
	}
	u.prints("6 PUT app/d", from("blame app/ --prefix --limit=1")...)

	u.prints("0 restored, 0 updated, 0 deleted", from("restore app/ --prefix")...)
	u.refused("--identity", "restore", "app/a", "--to-revision=3", "--from="+bucket)
	u.refused("has no backup series", from("restore app/a --series=0123456789abcdef")...)
	_, _, said := u.try(from("restore app/a --to-revision=100")...)
	closest := regexp.MustCompile(`use (--to-entry \d+)`).FindStringSubmatch(said)
	if closest == nil {
		t.Fatalf("a revision beyond the backups: %s", said)
	}
	u.prints("to the backup's 6:", from("restore app/a "+closest[1])...)

	const plan = "+ app/a\n+ app/b\n! app/c kept: it differs from the backup\n" +
		"From revision 6 to the backup's 3: 2 restored, 0 updated, 0 deleted.\n"
	u.prints(plan, from("restore app/ --prefix --keys-only --dry-run --to-time="+
		beforeDeletion.Format(time.RFC3339))...)
	u.prints(`"kept":[{"key":"YXBwL2M="`, from("restore app/c --to-revision=3 -w=json")...)
	newer := u.state("app/")
	u.prints(plan+"Done", from("restore app/ --prefix --keys-only --to-revision=3")...)
	want := map[string]string{"app/a": "old 0", "app/b": large + " 0", "app/c": "newer 0", "app/d": "newer 0"}
	u.expect("app/", want, "restored")
	u.ctl(from("restore app/ --prefix --to-revision=3 --overwrite")...)
	want["app/c"] = "old 0"
	u.expect("app/", want, "with --overwrite")
	u.ctl(from("restore app/ --prefix --to-revision=3 --delete-new")...)
	delete(want, "app/d")
	u.expect("app/", want, "with --delete-new")
	u.ctl("restore", "app/", "--prefix", "--to-revision=6")
	u.expect("app/", newer, "reverted")

	// The first full backup is intact, but the log that leads to the target is not.
	u.awaitUpload(from("")...)
	segments, err := filepath.Glob(filepath.Join(bucket, "*", "log", "*"))
	u.must(err)
	for _, path := range segments {
		u.must(os.Truncate(path, 300))
	}
	u.refused("the backups do not cover revision 3", from("restore app/ --prefix --to-revision=3")...)
	code, out, said := u.try(from("history app/ --prefix")...)
	if code != exitSuccess || out != "2 PUT app/a\n" || !strings.Contains(said, "BAD: ") ||
		!strings.Contains(said, "the changes after revision 2 are missing") {
		t.Fatalf("the history of a damaged bucket: exit %d, %s%s", code, out, said)
	}
	segment := regexp.MustCompile(`BAD: (\S+):`).FindStringSubmatch(said)[1]
	branch := fmt.Sprintf("--branch=%08x", crc32.ChecksumIEEE([]byte(segment)))
	if _, _, said := u.try(from("history app/a " + branch)...); !strings.Contains(said, "2 are missing") {
		t.Errorf("the history of a damaged branch: %s", said)
	}
}

// The log since the last full backup exceeds 1 MiB, so that the leader takes another.
func TestRestoreFrom_S3WithTwoFullBackups(t *testing.T) {
	suite.Long(t, suite.RealTime)
	s3 := buckettest.StartFake(t)
	buckettest.Setenv(t, s3.Env...)
	u, c := startUndoing(t, processtest.ThisBuild.Binary(t, "detcd"), "--backup-to="+s3.URL)
	from := "--from=" + s3.URL
	u.do(clientv3.OpPut("k", "old"))
	u.awaitUpload(from)
	u.do(clientv3.OpDelete("k"))
	for range 3 {
		noise := make([]byte, 1<<20)
		_, _ = rand.Read(noise) // never fails
		u.do(clientv3.OpPut("noise", string(noise)))
		u.compact()
	}
	c.until("--since skips to a later full backup", func() (bool, string) {
		code, out, said := u.try("history", "k", from, "--since=0s")
		return code == exitSuccess && out == "", out + said
	})
	u.prints("2 PUT k\n3 DELETE k\n", "history", "k", from)
	u.ctl("restore", "k", from, "--to-revision=2")
	u.expect("k", map[string]string{"k": "old 0"}, "restored")

	c.kill()
	all := minio.ListObjectsOptions{Recursive: true}
	for o := range s3.Client.ListObjectsIter(t.Context(), buckettest.Bucket, all) {
		if strings.Contains(o.Key, "/log/") {
			u.must(s3.Client.RemoveObject(t.Context(), buckettest.Bucket, o.Key, minio.RemoveObjectOptions{}))
		}
	}
	code, out, said := u.try("history", "noise", from)
	if code != exitSuccess || !strings.Contains(out, "PUT noise") || !strings.Contains(said, "changes between") {
		t.Errorf("the history without a log: exit %d, %s%s", code, out, said)
	}
}

// The backup's cluster is far ahead in revisions, so they do not show which key is newer.
func TestRestoreFrom_FileOfAnotherCluster(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	for name, source := range map[string]string{
		"detcd": serverBinary(t), "etcd": processtest.StockEtcd.Binary(t, "etcd"),
	} {
		t.Run(name, func(t *testing.T) {
			other, _ := startUndoing(t, source)
			u, _ := startUndoing(t, serverBinary(t))
			for i := range 10 { // several pages, up to revision 11
				other.do(clientv3.OpPut(fmt.Sprint("k/large", i), strings.Repeat(rand.Text(), 40_000)))
			}
			other.do(clientv3.OpPut("k/both", "theirs"), clientv3.OpPut("k/gone", "1"))
			other.compact()
			other.do(clientv3.OpDelete("k/gone"))
			from := "--from=" + other.save()
			u.do(clientv3.OpPut("k/both", "ours"), clientv3.OpPut("k/ours", "1"))
			want := other.state("k/")
			maps.Copy(want, u.state("k/"))

			code, _, said := u.try("restore", "k/", "--prefix", from, "--keys-only")
			if code != exitSuccess || !strings.Contains(said, "Kept 1 key") {
				t.Errorf("exit %d, %s", code, said)
			}
			u.expect("k/", want, "restored")
			u.prints("12 PUT k/gone\n13 DELETE k/gone\n", "history", "k/gone", from)
			u.refused("has the revisions 12 to 13", "restore", "k/gone", from, "--to-revision=11")
			u.refused("has the revisions 12 to 13", "restore", "k/gone", from, "--to-revision=14")
			u.prints("1 restored", "restore", "k/gone", from, "--to-revision=12")
		})
	}
}

func TestRestoreFrom_File(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	binary := serverBinary(t)
	for name, test := range map[string]func(undoing){
		"damaged":     testRestoreFromDamagedFile,
		"leases":      testRestoreFromLeases,
		"permissions": testRestoreFromWithRangePermission,
		"hints":       testRestoreFromHints,
		"kubernetes":  testRestoreFromKubeChecks,
	} {
		t.Run(name, func(t *testing.T) {
			u, _ := startUndoing(t, binary)
			test(u)
		})
	}
}

func testRestoreFromDamagedFile(u undoing) {
	u.do(clientv3.OpPut("k", "the value"))
	path := u.save()
	u.do(clientv3.OpDelete("k"))
	intact, err := os.ReadFile(path)
	u.must(err)
	for _, c := range []struct{ content, want string }{
		{strings.Replace(string(intact), "the value", "bad value", 1), "integrity check failed"},
		{string(intact[:len(intact)/2]), "is damaged"},
		{"", "the file is empty"},
		{"\x1f\x8b", "gunzip"},
		{string(intact[:len(intact)-32]), "add --skip-hash-check"}, // as member/snap/db
	} {
		u.must(os.WriteFile(path, []byte(c.content), 0o600))
		u.refused(c.want, "restore", "k", "--from", path)
	}
	u.refused("a directory without backups", "restore", "k", "--from", filepath.Dir(path))
	u.refused("missing.db", "restore", "k", "--from", "missing.db")
	u.ctl("restore", "k", "--from", path, "--skip-hash-check")
	u.expect("k", map[string]string{"k": "the value 0"}, "restored without a hash")
}

func testRestoreFromLeases(u undoing) {
	leases := clientv3.RetryLeaseClient(u.client)
	grant := func(id, ttl int64) int64 {
		granted, err := leases.LeaseGrant(u.Context(), &pb.LeaseGrantRequest{ID: id, TTL: ttl})
		u.must(err)
		return granted.ID
	}
	ids := map[string]int64{
		"lives": grant(0, 3600), "ends": grant(0, 3600),
		"counted": grant(1, 3600), "other TTL": grant(0, 3600),
	}
	for name, id := range ids {
		u.do(clientv3.OpPut("l/"+name, "1", clientv3.WithLease(clientv3.LeaseID(id))))
	}
	from := "--from=" + u.save()
	u.do(clientv3.OpDelete("l/lives"))
	for _, name := range []string{"ends", "counted", "other TTL"} {
		u.ctl("lease", "revoke", fmt.Sprintf("%x", ids[name]))
	}
	grant(ids["counted"], 3600)
	grant(ids["other TTL"], 7200)

	u.prints("! l/counted skipped: lease 0000000000000001", "restore", "l/", "--prefix", from)
	want := map[string]string{"l/lives": fmt.Sprintf("1 %x", ids["lives"])}
	u.expect("l/", want, "restored")
	u.ctl("restore", "l/", "--prefix", from, "--ended-leases")
	maps.Copy(want, map[string]string{"l/ends": "1 0", "l/counted": "1 0", "l/other TTL": "1 0"})
	u.expect("l/", want, "restored with --ended-leases")
}

func testRestoreFromWithRangePermission(u undoing) {
	lease, err := u.client.Grant(u.Context(), 3600)
	u.must(err)
	u.do(clientv3.OpPut("app/a", "1", clientv3.WithLease(lease.ID)), clientv3.OpPut("secret", "1"))
	for _, command := range []string{
		"user add root:root", "user grant-role root root", "user add ann:ann", "role add app",
		"user grant-role ann app", "role grant-permission app readwrite app/ --prefix",
		"auth enable",
	} {
		u.ctl(strings.Fields(command)...)
	}
	u.client = connectAs(u.T, u.address, "root")
	path := filepath.Join(u.TempDir(), "backup.db")
	u.ctl("snapshot", "save", path, "--user=root:root")
	want := u.state("app/")
	u.do(clientv3.OpDelete("", clientv3.WithPrefix()))
	u.refused("permission denied", "restore", "secret", "--from", path, "--user=ann:ann")
	u.ctl("restore", "app/", "--prefix", "--from", path, "--user=ann:ann")
	u.expect("", want, "restored by a user")
}

func testRestoreFromHints(u undoing) {
	u.do(clientv3.OpPut("app/a", "1"))
	from := "--from=" + u.save()
	u.do(clientv3.OpDelete("app/a"), clientv3.OpPut("new", "1"))
	u.compact()
	for args, want := range map[string]string{
		"restore app/": "add --prefix", "restore new": "history --from", "restore a*": "--match",
		"history new": "no such key from revision 1 to 2",
	} {
		a, _, said := inProcess("detcdctl", "ETCDCTL_ENDPOINTS="+u.address, "ETCDCTL_COMMAND_TIMEOUT=1m")
		a.terminal = true
		code := a.run(append(strings.Fields(args), from))
		if code != exitSuccess || !strings.Contains(said.String(), want) {
			u.Errorf("%s: exit %d, %q; want %q", args, code, said, want)
		}
	}
}

// The checks read the old objects from the backup, as the cluster has compacted them.
func testRestoreFromKubeChecks(u undoing) {
	const shop, pod = kubeDefaultPrefix + "namespaces/shop", kubeDefaultPrefix + "pods/shop/a"
	u.deletedPods(kubeDefaultPrefix) // they exist at revision 2
	u.do(clientv3.OpPut(shop, terminating), clientv3.OpPut(kubeDefaultPrefix+kubeControllerLease, aLease(1)))
	from := "--from=" + u.save()
	u.compact()
	compacted := "--from=" + u.save()
	pods := []string{"restore", "--match=/registry/*/shop/*", from, "--to-revision=2"}
	u.refused("first, with --overwrite", pods...)
	u.do(clientv3.OpDelete(shop))
	u.compact()
	u.refused(`Restore its key "`+shop+`" first.`, pods...)
	u.refused("The last revision before that is 3.", "restore", shop, from)
	u.refused("blame --from", "restore", shop, compacted)
	u.ctl("restore", shop, from, "--to-revision=2")
	u.prints("2 restored", pods...)

	// Another cluster's pod has the same name and create revision.
	other, _ := startUndoing(u.T, serverBinary(u.T))
	other.do(clientv3.OpPut(pod, strings.Replace(anObject, `"uid":"1"`, `"uid":"2"`, 1)),
		clientv3.OpPut(kubeDefaultPrefix+kubeSystemNamespace, anObject), clientv3.OpPut(shop, anObject))
	other.refused("There is no Lease", "restore", pod, from, "--to-revision=2", "--overwrite")
	other.do(clientv3.OpPut(pod, anObject+" "))
	other.prints("1 updated", "restore", pod, from, "--to-revision=2", "--overwrite")

	// A value without a readable UID is not another object.
	intact := fmt.Sprint("--to-revision=", other.do())
	other.do(clientv3.OpPut(pod, "garbage"))
	other.prints("Done at", "restore", pod, intact)
}
