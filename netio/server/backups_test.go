package server

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/netio/bucket/buckettest"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/inspectpb"
)

const (
	bucketWorks  = "the backup bucket is accessible"
	bucketFails  = "cannot access the backup bucket"
	tailLost     = "stopping before the last writes are backed up"
	bucketSecret = "SECRET-of-the-bucket"
)

// backingUp is the configuration of a member that has a bucket, and its log.
func backingUp(t *testing.T, url string) (config.Member, *observer.ObservedLogs) {
	c := loopback(t)
	core, logs := observer.New(zap.InfoLevel)
	c.BackupTo, c.Logger = url, zap.New(core)
	return c, logs
}

// mockBucket returns the URL of a bucket whose server answers in this way.
func mockBucket(t *testing.T, answer http.HandlerFunc) string {
	server := httptest.NewServer(answer)
	t.Cleanup(server.Close)
	buckettest.Setenv(t, buckettest.Env(t, server.Listener.Addr().String())...)
	t.Setenv("AWS_ACCESS_KEY_ID", "tester")
	t.Setenv("AWS_SECRET_ACCESS_KEY", bucketSecret)
	return "s3://hidden-bucket/hidden-prefix?region=test&endpoint=" + server.URL
}

func refuseAll(w http.ResponseWriter, _ *http.Request) {
	w.WriteHeader(http.StatusForbidden)
	io.WriteString(w, "<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>")
}

func TestBackups_ReachTheBucket(t *testing.T) {
	dir, ctx := t.TempDir(), bounded(t)
	c, logs := backingUp(t, "file://"+filepath.ToSlash(dir))
	s := start(t, c)
	apitest.Until(t, ctx, "a base is uploaded, and the bucket checked", func() bool {
		return logs.FilterMessage("uploaded a full backup").Len() > 0 &&
			logs.FilterMessage(bucketWorks).Len() == 1
	})
	if logs.FilterField(zap.String("retention", c.BackupKeep.String())).Len() != 1 {
		t.Error("the retention is not logged")
	}
	history := s.instance().driver.Status().Backup.History
	if !regexp.MustCompile("^[0-9a-f]{16}$").MatchString(history) || history == newSeriesID() {
		t.Errorf("the history is %q", history)
	}
	if err := s.Close(ctx); err != nil {
		t.Fatal(err)
	}
	objects := 0
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && strings.Contains(path, history) {
			objects++
		}
		return err
	})
	if err != nil || objects == 0 {
		t.Errorf("the bucket has %d objects of the history, error %v", objects, err)
	}
}

func TestBackups_WrongFlagsEndTheStart(t *testing.T) {
	good := "file://" + filepath.ToSlash(t.TempDir())
	for want, change := range map[string]func(*config.Member){
		"s3://":            func(c *config.Member) { c.BackupTo = "ftp://127.0.0.1/x" },
		"age1":             func(c *config.Member) { c.BackupRecipients = []string{bucketSecret} },
		"--backup-keep":    func(c *config.Member) { c.BackupKeep = -1 },
		"need --backup-to": func(c *config.Member) { c.BackupTo, c.BackupRecipients = "", []string{"k"} },
	} {
		c, _ := backingUp(t, good)
		change(&c)
		s, err := Start(c)
		if err == nil {
			s.Close(context.Background())
			t.Fatalf("%s: the member has started", want)
		}
		if !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), bucketSecret) {
			t.Errorf("the error lacks %q, or has a secret: %v", want, err)
		}
		if left, _ := os.ReadDir(c.DataDir); len(left) > 0 {
			t.Errorf("%s: the data directory has %v", want, left)
		}
	}
}

func TestBackups_ABucketThatRefusesStopsNoWrite(t *testing.T) {
	c, logs := backingUp(t, mockBucket(t, refuseAll))
	s, ctx := start(t, c), bounded(t)
	apitest.Until(t, ctx, "an error is logged", func() bool {
		return logs.FilterLevelExact(zap.ErrorLevel).FilterMessageSnippet(bucketFails).Len() == 1
	})
	if _, err := dial(t, s).Put(ctx, "k", "v"); err != nil {
		t.Error(err)
	}
}

// Whoever looks at the member is told what is wrong. A report, which is handed on, names no bucket.
func TestBackups_AFailureIsShown(t *testing.T) {
	url := mockBucket(t, refuseAll)
	c, logs := backingUp(t, url)
	s, ctx := start(t, c), bounded(t)
	own, _ := inspect(t, s)
	apitest.Until(t, ctx, "the age and the leader's problem are shown", func() bool {
		a, err := own.Activity(ctx, &inspectpb.ActivityRequest{})
		return err == nil && newestOf(t, a, "unshipped_seconds") > 0 &&
			strings.Contains(fmt.Sprint(a.GetProblems()), "can't list the backups") &&
			logs.FilterMessageSnippet(bucketFails).Len() > 0
	})
	report, err := own.Report(ctx, &inspectpb.ReportRequest{})
	if err != nil {
		t.Fatal(err)
	}
	text := report.String()
	for _, want := range []string{"Backups are failing", "detcd_backup_unshipped_age_seconds", bucketFails,
		"the bucket (list)", `detcd_backup_failing{cause=\"list\"} 1`,
		`detcd_backup_failing{cause=\"prune\"} 0`} {
		if !strings.Contains(text, want) {
			t.Errorf("the report lacks %q", want)
		}
	}
	_, address, _ := strings.Cut(url, "http://")
	for _, hidden := range []string{"hidden-", address, bucketSecret} {
		if strings.Contains(text, hidden) {
			t.Errorf("the report has %q", hidden)
		}
	}
	if strings.Contains(fmt.Sprint(logs.All()), bucketSecret) {
		t.Error("the log has the secret")
	}
}

func TestBackups_WithoutABucketThereIsNoAge(t *testing.T) {
	own, _ := inspect(t, start(t, loopback(t)))
	a, err := own.Activity(bounded(t), &inspectpb.ActivityRequest{})
	if err != nil || !math.IsNaN(newestOf(t, a, "unshipped_seconds")) {
		t.Errorf("got %v, error %v", a.GetSeries(), err)
	}
}

func TestBackups_ADroppedFlagIsReported(t *testing.T) {
	// The check is repeated every minute, which must not stand in for the one at the start.
	ctx, cancel := context.WithTimeout(t.Context(), 55*time.Second)
	defer cancel()
	c, logs := backingUp(t, "")
	for _, step := range []struct {
		name, url string
		off       bool
		want      int
	}{
		{name: "never set"},
		{name: "set", url: "file://" + filepath.ToSlash(t.TempDir())},
		{name: "dropped", want: 1},
		{name: "off", off: true},
	} {
		c.BackupTo = step.url
		c.BackupOff = step.off
		s := start(t, c)
		own, _ := inspect(t, s)
		apitest.Until(t, ctx, "the log and the metric show: "+step.name, func() bool {
			report, _ := own.Report(ctx, &inspectpb.ReportRequest{})
			sample := fmt.Sprint(`\ndetcd_backup_unconfigured `, step.want)
			return strings.Contains(report.String(), sample) &&
				logs.FilterMessageSnippet("has no --backup-to").Len() == step.want &&
				(step.url == "" || s.instance().driver.Status().Backup.History != "")
		})
		if err := s.Close(ctx); err != nil {
			t.Fatal(err)
		}
		logs.TakeAll()
	}
}

func TestClose_GivesUpOnABucketThatHangs(t *testing.T) {
	suite.Long(t, suite.RealTime)
	var hanging atomic.Int32
	c, logs := backingUp(t, mockBucket(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet || r.Method == http.MethodPut {
			hanging.Add(1)
		}
		io.Copy(io.Discard, r.Body) // only then the server sees that the member has hung up
		<-r.Context().Done()
	}))
	s, ctx := start(t, c), bounded(t)
	apitest.Until(t, ctx, "the check and a lane hang", func() bool { return hanging.Load() >= 2 })
	if err := s.Close(ctx); err != nil {
		t.Error(err)
	}
	if logs.FilterMessageSnippet(tailLost).FilterField(zap.Int64("revision", 1)).Len() != 1 {
		t.Errorf("no warning with the revision: %v", logs.All())
	}
	for _, line := range logs.FilterMessageSnippet("bucket").All() {
		t.Errorf("the stop is told as the bucket's failure: %s", line.Message)
	}
}

func TestBackups_ACleanStopAndAMissingMount(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ctx := bounded(t)
	mount := filepath.Join(t.TempDir(), "mount")
	dir := filepath.Join(mount, "backups")
	c, logs := backingUp(t, "file://"+filepath.ToSlash(dir))
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	awaitLog := func(text string) {
		t.Helper()
		apitest.Until(t, ctx, text,
			func() bool { return logs.FilterMessageSnippet(text).Len() > 0 })
	}
	writeAndStop := func(s *Server) (backedUp bool) {
		t.Helper()
		history := s.instance().driver.Status().Backup.History
		put, err := dial(t, s).Put(ctx, "k", "v")
		must(err)
		must(s.Close(ctx))
		b, err := openBucket(&c, nil)
		must(err)
		defer b.Close()
		found, err := archive.Summarize(b, history)
		must(err)
		backedUp = found.Tip.Revision == put.Header.Revision
		if warned := logs.FilterMessageSnippet(tailLost).Len() > 0; warned == backedUp {
			t.Errorf("backed up: %t, warned: %t", backedUp, warned)
		}
		logs.TakeAll()
		return backedUp
	}

	s := start(t, c)
	awaitLog("created the backup directory")
	apitest.Until(t, ctx, "an upload is noted", func() bool { return !backupDirPolicy{s.instance()}.MayCreate() })
	if !writeAndStop(s) {
		t.Error("the last write is not backed up")
	}

	must(os.Rename(mount, mount+".away"))
	s = start(t, c)
	awaitLog(bucketFails)
	awaitLog("backups fail")
	writeAndStop(s)
	_, err := os.Stat(mount)
	if err == nil {
		t.Fatal("the directory was created again")
	}

	// An operator who moves the backups follows the error's advice, without a restart.
	s = start(t, c)
	awaitLog("backups fail")
	must(os.MkdirAll(dir, 0o700))
	awaitLog("uploaded a full backup")
	if !writeAndStop(s) {
		t.Error("backups did not resume in the new directory")
	}
}
