package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/server"
)

func TestBackup_OfARealMember(t *testing.T) {
	suite.Long(t, suite.RealTime)
	bucket, dir, between := uploadedStory(t)
	from, history := urlOf(bucket), listed(t, bucket)[0]
	t.Run("list", func(t *testing.T) {
		if s := history.Spans; len(s) != 1 || s[0].From.Revision != 2 || s[0].To.Revision != storyEnd ||
			len(history.Gaps) > 0 || history.Beyond != nil || history.Bytes < 3000 {
			t.Fatalf("it lists %+v", history)
		}
		mentions(t, says(t, "backup list", from), "Series "+history.History+": ",
			"from revision 2 (entry ", "to   revision 7 (entry ", "with 1 full backup\n",
			"etcdutl  "+history.History+"/etcd/")
	})
	t.Run("verify", func(t *testing.T) {
		points := pluralize(len(filesOf(t, bucket, "*/log/*")), "hash check")
		mentions(t, says(t, "backup verify", from), " "+points+" passed", "All objects are in order.\n")
	})
	t.Run("progress keeps out of the answer", func(t *testing.T) {
		var out, progress strings.Builder
		root := rootCommand("detcdutl", &out)
		root.SetErr(&progress)
		root.SetArgs([]string{"backup", "verify", from, "-w=json"})
		if err := root.Execute(); err != nil || !strings.HasPrefix(out.String(), `{"histories":`) {
			t.Errorf("error %v, printed %s", err, &out)
		}
		mentions(t, out.String(), `"ok":true`, `"bad":[]`)
		mentions(t, progress.String(), "Reading object 1, "+history.History+"/base/")
	})
	t.Run("the newest", func(t *testing.T) {
		made := vacant(t)
		mentions(t, says(t, "restore --from", from, "--data-dir", made), "up to revision 7 (",
			fmt.Sprintf("with: --series %s --to-entry %d\n", history.History, history.Spans[0].To.Entry))
		mentions(t, refuses(t, "restore --from", from, "--data-dir", made), "not empty")
		hasWholeStory(t, startedWith(t, configFor(made)))
	})
	t.Run("as JSON", func(t *testing.T) {
		restore := func(args ...string) (result restoreResult) {
			var out bytes.Buffer
			root := rootCommand("detcdutl", &out)
			root.SetErr(io.Discard)
			root.SetArgs(append([]string{"restore", "-w=json", "--data-dir", vacant(t)}, args...))
			succeed(t, root.Execute())
			succeed(t, json.Unmarshal(out.Bytes(), &result))
			return result
		}
		first := restore("--from", from, "--bump-revision=100", "--mark-compacted")
		second := restore(append(first.SameStateFlags, "--from", from)...)
		for _, r := range []restoreResult{first, second} {
			if r.Series != history.History || r.Entry != history.Spans[0].To.Entry ||
				r.Revision != storyEnd || r.StartRevision != storyEnd+100 {
				t.Errorf("from a bucket: %+v", r)
			}
		}
		for keep, start := range map[string]int64{"true": 7, "false": 0} {
			r := restore("--from", dir, "--to-revision=7", "--keep-revisions="+keep)
			if r.StartRevision != start || r.Entry == 0 {
				t.Errorf("from a directory: %+v", r)
			}
		}
	})
	t.Run("by time", func(t *testing.T) {
		made := vacant(t)
		says(t, "restore --from", from, "--data-dir", made, "--to-time", between.Format(time.RFC3339Nano))
		hasK(t, made, 3, "3")
	})
	t.Run("from a plain path, by a time as Go prints it", func(t *testing.T) {
		made := vacant(t)
		at := between.In(time.FixedZone("CET", 3600)).String()
		mentions(t, says(t, "restore --from", bucket, "--data-dir", made, "--to-time", at),
			"Restoring to "+between.UTC().Format(time.RFC3339Nano))
		hasK(t, made, 3, "3")
	})
	t.Run("by revision, bumped", func(t *testing.T) {
		const flags = "--to-revision 4 --bump-revision 100 --mark-compacted"
		made := vacant(t)
		mentions(t, says(t, "restore "+flags, "--from", from, "--data-dir", made),
			"begins at revision 104.", flags+"\n", "after the write of revision 4 are not restored")
		hasK(t, made, 104, "4")
	})
	t.Run("moments outside", func(t *testing.T) {
		mentions(t, unrestored(t, bucket, "--to-revision=8"), "closest earlier restore point", "revision 7 (")
		mentions(t, unrestored(t, bucket, "--to-time=2001-01-01T00:00:00Z"), "later restore point is revision 2 (")
		mentions(t, unrestored(t, bucket, "--to-time=1d"), "later restore point is revision 2 (")
		mentions(t, unrestored(t, bucket, "--to-time="+time.Now().Format(time.RFC3339Nano)),
			"if the cluster was idle")
	})
	t.Run("three members", func(t *testing.T) { restoresThree(t, from) })
	t.Run("the file for etcdutl", func(t *testing.T) {
		made := vacant(t)
		says(t, "snapshot restore", filepath.Join(bucket, history.EtcdFiles[0].Name), "--data-dir", made)
		hasK(t, made, 2, "2")
	})
	t.Run("damaged", func(t *testing.T) { refusesDamage(t, bucket) })
	t.Run("missing", func(t *testing.T) { refusesHoles(t, bucket) })
	t.Run("new histories", func(t *testing.T) { beginsHistories(t, copyOfBucket(t, bucket), dir) })
}

var sameState = regexp.MustCompile(`same state with: (.*)\n`)

// restoresThree gives the second and third member the flags that the first was told.
func restoresThree(t *testing.T, from string) {
	peers := processtest.Addresses(t, 3)
	cluster := fmt.Sprintf("m0=http://%s,m1=http://%s,m2=http://%s", peers[0], peers[1], peers[2])
	var configs []config.Member
	same := ""
	for i, peer := range peers {
		c := configFor(vacant(t))
		c.Name, c.WALDir = fmt.Sprint("m", i), vacant(t)
		c.ListenPeerURLs = []url.URL{{Scheme: "http", Host: peer}}
		c.AdvertisePeerURLs = c.ListenPeerURLs
		out := says(t, "restore "+same, "--from", from, "--data-dir", c.DataDir, "--wal-dir", c.WALDir,
			"--name", c.Name, "--initial-cluster", cluster, "--initial-cluster-token", "again",
			"--initial-advertise-peer-urls", "http://"+peer)
		same, configs = sameState.FindStringSubmatch(out)[1], append(configs, c)
		filesOf(t, c.WALDir, "wal/*.seg")
	}
	var members []*server.Server
	for _, c := range configs {
		c.ElectionTimeout = time.Second // so that a busy machine keeps its leader
		members = append(members, startedWith(t, c))
	}
	for _, s := range members {
		select {
		case <-s.Ready():
		case <-time.After(suite.Timeout()):
			t.Fatal("a member is not ready")
		}
		hasWholeStory(t, s)
	}
}

// beginsHistories has a restored cluster, a forced one and a wiped one upload to the story's
// bucket.
func beginsHistories(t *testing.T, bucket, dir string) {
	before := listed(t, bucket)[0]
	restored := vacant(t)
	says(t, "restore --keep-revisions --to-revision 4 --from", urlOf(bucket),
		"--data-dir", restored)
	second := runBackups(t, configFor(restored), bucket, 2, 4)
	forced := configFor(dir)
	forced.ForceNewCluster = true
	third := runBackups(t, forced, bucket, 3, storyEnd)
	wiped := runBackups(t, configFor(t.TempDir()), bucket, 4, 1)
	after := listed(t, bucket)[0]
	if !slices.Contains(after.Successors, third.History) ||
		wiped.Origin.Kind != originUnrelated || third.Origin.Kind != originSkipped {
		t.Errorf("the origins are %v; %v; %v", second.Origin, third.Origin, wiped.Origin)
	}
	after.Successors = nil
	if fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("the first history was %v, and is %v", before, after)
	}
	mentions(t, unrestored(t, bucket), "has 4 backup series", "--series "+before.History,
		"--series "+second.History, "--series "+third.History, "--series "+wiped.History)
	mentions(t, unrestored(t, bucket, "--series=other"), `no backup series "other"`, before.History)
	for flags, want := range map[string]int{"": 4, "--series " + second.History: 1} {
		if out := says(t, "backup verify "+flags, urlOf(bucket)); strings.Count(out, "Series ") != want {
			t.Errorf("verify %s tells not of %d histories:\n%s", flags, want, out)
		}
	}
	made := vacant(t)
	says(t, "restore --series", second.History, "--from", urlOf(bucket), "--data-dir", made)
	hasK(t, made, 4, "4")
}

// A member loses entries from its log while it uploads none. It names the command that shows the
// gap.
func TestBackup_AGapIsListed(t *testing.T) {
	suite.Long(t, suite.RealTime)
	bucket, config := t.TempDir(), configFor(t.TempDir())
	config.SnapshotEntries, config.CatchUpEntries = 10, 1
	runBackups(t, config, bucket, 1, 1)
	const puts = 140 // a file of the log has 64 MiB, and one that is full is kept in any case
	during(t, startedWith(t, config), func(ctx context.Context, c *clientv3.Client) error {
		first := filesOf(t, config.DataDir, "member/wal/*.seg")[0]
		for range puts {
			put, err := c.Put(ctx, "k", strings.Repeat("x", 1<<20))
			if err == nil { // as much of the log is kept as the state takes
				_, err = c.Compact(ctx, put.Header.Revision)
			}
			if err != nil {
				return err
			}
		}
		for filesOf(t, config.DataDir, "member/wal/*.seg")[0] == first && ctx.Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
		return ctx.Err()
	})
	core, logs := observer.New(zap.WarnLevel)
	config.Logger = zap.New(core)
	l := runBackups(t, config, bucket, 1, 1+puts)
	if logs.FilterMessageSnippet("`detcdutl backup list`").Len() == 0 {
		t.Errorf("the member has logged %v", logs.All())
	}
	if len(l.Gaps) != 1 || l.Gaps[0].From.Revision != 1 || l.Gaps[0].To.Revision != 1+puts {
		t.Errorf("it lists %+v", l)
	}
	mentions(t, says(t, "backup list", urlOf(bucket)), "GAP")
	mentions(t, says(t, "backup verify", urlOf(bucket)), "GAP", "All objects are in order.")
	mentions(t, unrestored(t, bucket, "--to-revision=50"), "no object has entries",
		"earlier restore point is revision 1 (", "later restore point is revision 141 (")
}

func TestBackup_SaysWhatItNeeds(t *testing.T) {
	empty := t.TempDir()
	for flags, want := range map[string]string{
		"":                             "has no backups",
		"--series h":                   "has no backups",
		"--to-revision 3 --to-entry 4": "only one of",
		"--to-revision 0":              "not a valid target",
		"--to-revision -1":             "not a valid target",
		"--to-entry 0":                 "not a valid target",
		"--to-time=":                   "it takes 10m",
		"--compare-with a":             "--compare-with is for a data directory",
		"--drop-lost-keys":             "--drop-lost-keys is for a data directory",
		"--from-wal-dir a":             "--from-wal-dir is for a data directory",
	} {
		mentions(t, unrestored(t, empty, strings.Fields(flags)...), want)
	}
	for _, flag := range []string{"--series", "--identity", "--to-entry", "--name", "--wal-dir"} {
		mentions(t, refuses(t, "restore --from a --data-dir b --to-revision 3", flag, "1"),
			flag+" is for a bucket")
	}
	mentions(t, refuses(t, "backup verify", urlOf(empty)), "has no backups")
	mentions(t, says(t, "backup list", urlOf(empty)), "has no backups")
	mentions(t, refuses(t, "backup list", "bucket/prefix"), "file://")
	if _, err := run("backup", "verify", urlOf(empty), "-w=table"); exitCode(err) != exitBadFeature {
		t.Errorf("as a table: error %v", err)
	}
}
