package main

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/bucket"
	"github.com/detcd/detcd/netio/bucket/buckettest"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// trickle is a generated history with one put in each log object. Each value of k is its revision.
type trickle struct {
	history string
	// A full backup is taken at revision 1, and at secondBase unless that is 0.
	lastRevision, secondBase int64
	interval                 time.Duration
}

func (h trickle) upload(t testing.TB, url string) {
	b, err := bucket.Open(url, bucket.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	m := statemachine.New()
	o := archive.Object{History: h.history}
	apply := func(e *logentry.Proposal) *raftpb.Entry {
		o.Index++
		o.UnixMs += h.interval.Milliseconds()
		e.Origin = logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: o.Index}
		e.UnixMs = o.UnixMs
		data := e.Encode(format.Newest)
		decoded, err := new(logentry.Scratch).Decode(data, format.Newest)
		if err != nil {
			t.Fatal(err)
		}
		m.Apply(o.Index, 1, decoded, false)
		o.Revision = m.Revision()
		o.First = o.Index
		return &raftpb.Entry{Index: new(o.Index), Term: new(uint64(1)), Data: data}
	}
	put := func(kind archive.Kind, write func(io.Writer) error) {
		o.Kind = kind
		if _, err := b.Put(o.Name(), write); err != nil {
			t.Fatal(err)
		}
	}
	apply(&logentry.Proposal{Raise: format.Newest})
	apply(&logentry.Proposal{Note: &logentry.BackupNote{History: h.history}})
	for revision := int64(1); revision < h.lastRevision; revision++ {
		if revision == 1 || revision == h.secondBase {
			put(archive.FullBackup, func(w io.Writer) error {
				state := m.Publish().Snapshot()
				defer state.Close()
				_, err := io.Copy(w, state)
				return err
			})
		}
		entry := apply(&logentry.Proposal{Requests: []*pb.InternalRaftRequest{
			{Put: &pb.PutRequest{Key: []byte("k"), Value: fmt.Append(nil, revision+1)}}}})
		put(archive.Log, func(w io.Writer) error {
			log := archive.NewLogWriter(w, o)
			if err := log.Add(entry); err != nil {
				return err
			}
			return log.End(m.StateHash())
		})
	}
}

// behindProxy uploads histories to a fake S3, and routes later requests through a proxy.
func behindProxy(t testing.TB, histories ...trickle) (string, *buckettest.Proxy) {
	s3 := buckettest.StartFake(t)
	buckettest.Setenv(t, s3.Env...)
	for _, h := range histories {
		h.upload(t, s3.URL)
	}
	proxy := buckettest.NewProxy(t, s3)
	buckettest.Setenv(t, proxy.Env...)
	return s3.URL, proxy
}

// failPercent fails or breaks off a share of all requests.
func failPercent(percent int) func(int, *http.Request) buckettest.Fault {
	faults := []buckettest.Fault{buckettest.SlowDown, buckettest.Reset, buckettest.BreakOff}
	return func(n int, _ *http.Request) buckettest.Fault {
		if rand.New(rand.NewPCG(uint64(n), uint64(n))).IntN(100) < percent {
			return faults[n%len(faults)]
		}
		return buckettest.None
	}
}

// BenchmarkRestore restores 10,000 log objects at 25 ms a request. The replay checks the state hash
// after each of them.
func BenchmarkRestore(b *testing.B) {
	url, proxy := behindProxy(b, trickle{"a", 10_001, 0, 5 * time.Second})
	proxy.SetLatency(25 * time.Millisecond)
	for _, percent := range []int{0, 5} {
		b.Run(fmt.Sprintf("failing=%d%%", percent), func(b *testing.B) {
			proxy.SetFaults(failPercent(percent))
			for b.Loop() {
				out, err := run("restore", "--from", url, "--data-dir", b.TempDir())
				if err != nil || !strings.Contains(out, "up to revision 10001 ") {
					b.Fatalf("error %v, output:\n%s", err, out)
				}
			}
		})
	}
}

func TestBackup_OutlastsAnUnreliableBucket(t *testing.T) {
	suite.Long(t, suite.RealTime)
	url, proxy := behindProxy(t, trickle{"a", 300, 0, time.Second})
	proxy.SetLatency(25 * time.Millisecond)
	proxy.SetFaults(func(n int, r *http.Request) buckettest.Fault {
		if n <= 6 || n > 100 && n < 300 { // outages that outlast the S3 client's own retries
			return buckettest.SlowDown
		}
		return failPercent(5)(n, r)
	})
	made := vacant(t)
	mentions(t, says(t, "restore --from", url, "--data-dir", made), "Retrying: ",
		"in parallel, use: --series a --to-entry 301\n")
	hasK(t, made, 300, "300")
	if proxy.MaxInFlight() < 2 {
		t.Error("nothing was prefetched")
	}
	mentions(t, says(t, "backup verify", url), " 299 hash checks passed", "All objects are in order.")

	proxy.SetFaults(func(int, *http.Request) buckettest.Fault { return buckettest.SlowDown })
	mentions(t, refuses(t, "backup list --retry-timeout 1ms", url), "still unavailable", "SlowDown")
	proxy.SetFaults(func(int, *http.Request) buckettest.Fault { return buckettest.Deny })
	if out, err := run("backup", "list", url); err == nil || strings.Contains(out, "Retrying") {
		t.Errorf("access is denied: error %v, output %s", err, out)
	}
}

func TestBackup_ListsOnlyWhatARestoreNeeds(t *testing.T) {
	url, proxy := behindProxy(t, trickle{"a", 3, 0, time.Second}, trickle{"b", 9, 5, time.Second})
	mentions(t, says(t, "backup list", url), "Series a: 3 objects", "Series b: 10 objects")
	proxy.SetFaults(func(_ int, r *http.Request) buckettest.Fault {
		query := r.URL.Query()
		prefix := query.Get("prefix")
		tooEarly := prefix == "prod/b/log/" && !strings.HasSuffix(query.Get("start-after"), "06")
		if tooEarly {
			t.Errorf("needless listing: %v", query)
		}
		return buckettest.None
	})
	made := vacant(t)
	says(t, "restore --series b --from", url, "--data-dir", made)
	hasK(t, made, 9, "9")

	// The other series matter only for warnings, and credentials may cover just this one.
	proxy.SetFaults(func(_ int, r *http.Request) buckettest.Fault {
		if query := r.URL.Query(); query.Has("prefix") && !strings.HasPrefix(query.Get("prefix"), "prod/b/") {
			return buckettest.Deny
		}
		return buckettest.None
	})
	mentions(t, says(t, "restore --series b --from", url, "--data-dir", vacant(t)),
		"the other backup series cannot be compared")
}

func TestBackup_FallsBackToAnOlderFullBackup(t *testing.T) {
	dir := t.TempDir()
	trickle{"a", 9, 5, time.Second}.upload(t, urlOf(dir))
	succeed(t, os.Truncate(filesOf(t, dir, "a/base/*-r5-*")[0], 20))
	made := vacant(t)
	mentions(t, says(t, "restore --from", urlOf(dir), "--data-dir", made), "BAD: a/base/")
	hasK(t, made, 9, "9")
}

// MinIO answers 503 for an object that has rotted on its disk, and Garage breaks off the body.
func TestBackup_WorksAroundAnUnreadableObject(t *testing.T) {
	suite.Long(t, suite.RealTime)
	url, proxy := behindProxy(t, trickle{"a", 9, 5, time.Second})
	fail := func(fault buckettest.Fault, parts ...string) {
		proxy.SetFaults(func(_ int, r *http.Request) buckettest.Fault {
			if slices.ContainsFunc(parts, func(p string) bool { return strings.Contains(r.URL.Path, p) }) {
				return fault
			}
			return buckettest.None
		})
	}
	const restore = "restore --retry-timeout 1ms --from"
	const newestBase, lateSegment = "/base/00000000000000000006-", "/log/00000000000000000009-"
	for _, fault := range []buckettest.Fault{buckettest.SlowDown, buckettest.Deny} {
		fail(fault, newestBase)
		made := vacant(t)
		mentions(t, says(t, restore, url, "--data-dir", made), "UNREADABLE: a"+newestBase)
		hasK(t, made, 9, "9")
	}
	if why := refuses(t, "backup verify", url); strings.Contains(why, "BAD") {
		t.Errorf("an unreadable object is called bad: %s", why)
	}

	fail(buckettest.Deny, newestBase, lateSegment)
	mentions(t, refuses(t, restore, url, "--data-dir", vacant(t)), newestBase, "may be intact",
		"use --to-entry 8")
	made := vacant(t)
	says(t, restore, url, "--to-entry", "8", "--data-dir", made)
	hasK(t, made, 7, "7")
}

// Members need no permission to read, so their credentials may only list the objects.
func TestBackup_VerifyStopsAtAnUnreadableObject(t *testing.T) {
	url, proxy := behindProxy(t, trickle{"a", 9, 5, time.Second})
	proxy.SetFaults(func(_ int, r *http.Request) buckettest.Fault {
		if strings.HasSuffix(r.URL.Path, ".zst") {
			return buckettest.Deny
		}
		return buckettest.None
	})
	why := refuses(t, "backup verify", url)
	if strings.Count(why, "may be intact") != 1 || strings.Contains(why, repairAdvice) {
		t.Errorf("want one unreadable object, and no advice to repair the bucket: %s", why)
	}
}

func TestBackup_AnOutageIsNoUnreadableObject(t *testing.T) {
	url, proxy := behindProxy(t, trickle{"a", 9, 0, time.Second})
	var down atomic.Bool
	proxy.SetFaults(func(_ int, r *http.Request) buckettest.Fault {
		lastSegment := strings.Contains(r.URL.Path, "/log/00000000000000000010-")
		if lastSegment || down.Load() && r.URL.Query().Has("prefix") {
			down.Store(true)
			return buckettest.Deny
		}
		return buckettest.None
	})
	if why := refuses(t, "restore --from", url, "--data-dir", vacant(t)); strings.Contains(why,
		"use --to-entry") {
		t.Errorf("the bucket is down, and the advice is to drop writes: %s", why)
	}
}

func TestBackup_VerifySaysThatItComparedNothing(t *testing.T) {
	url := urlOf(t.TempDir())
	trickle{"a", 3, 0, time.Second}.upload(t, url)
	hours := int(time.Since(time.Unix(4, 0)).Hours())
	mentions(t, says(t, "backup verify", url), fmt.Sprint("newest restore point is ", hours/100),
		"not compared with any cluster")
}

func TestBackup_VerifyWarnsOfAnOverdueFullBackup(t *testing.T) {
	for secondBase, want := range map[int64]bool{0: true, 25: false} {
		url := urlOf(t.TempDir())
		trickle{"a", 40, secondBase, time.Hour}.upload(t, url)
		if out := says(t, "backup verify", url); strings.Contains(out, "no full backup since") != want {
			t.Errorf("with a second full backup at revision %d:\n%s", secondBase, out)
		}
	}
}

func TestBackup_VerifysAdviceRepairsTheLog(t *testing.T) {
	suite.Long(t, suite.RealTime)
	whole, dir, _ := uploadedStory(t)
	const pattern = "*/log/*-r5-*"
	damaged, _ := spoiled(t, whole, pattern, func([]byte) []byte { return nil })
	mentions(t, refuses(t, "backup verify", urlOf(damaged)), "restart the leader")
	succeed(t, os.Remove(filesOf(t, damaged, pattern)[0]))
	runBackups(t, configFor(dir), damaged, 1, storyEnd)
	says(t, "backup verify", urlOf(damaged))
	made := vacant(t)
	says(t, "restore --from", urlOf(damaged), "--data-dir", made)
	hasWholeStory(t, startedWith(t, configFor(made)))
}

// A gateway answers one listing of the log with status 200 and something else than a listing.
func TestBackup_AnErrorPageIsNotAnEmptyLog(t *testing.T) {
	s3 := buckettest.StartFake(t)
	buckettest.Setenv(t, s3.Env...)
	trickle{"a", 9, 0, time.Second}.upload(t, s3.URL)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s3.Address})
	for _, page := range []string{
		"<html><body>Down for maintenance</body></html>",
		"<Error><Code>InternalError</Code></Error>",
	} {
		var failed atomic.Bool
		gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("prefix") == "prod/a/log/" && !failed.Swap(true) {
				fmt.Fprint(w, page)
				return
			}
			forward.ServeHTTP(w, r)
		}))
		t.Cleanup(gateway.Close)
		t.Setenv("AWS_ENDPOINT_URL", gateway.URL)
		made := vacant(t)
		out := says(t, "restore --from", s3.URL, "--data-dir", made)
		hasK(t, made, 9, "9")
		mentions(t, out, "Retrying: ")
	}
}
