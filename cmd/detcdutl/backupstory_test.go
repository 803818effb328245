package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/server"
)

// This file has real members fill the buckets for the tests of backups.

// urlOf is the URL of a bucket in a directory.
func urlOf(dir string) string { return "file:///" + strings.TrimPrefix(filepath.ToSlash(dir), "/") }

// listed is what `backup list` tells programs.
func listed(t *testing.T, bucket string) []seriesListing {
	t.Helper()
	var all struct{ Histories []seriesListing }
	if err := json.Unmarshal([]byte(says(t, "backup list -w json", urlOf(bucket))), &all); err != nil {
		t.Fatal(err)
	}
	return all.Histories
}

// says runs a command that must succeed: some words, and further arguments.
func says(t *testing.T, words string, args ...string) string {
	t.Helper()
	out, err := run(append(strings.Fields(words), args...)...)
	if err != nil {
		t.Fatalf("%s %v: %v, printed\n%s", words, args, err, out)
	}
	return out
}

// refuses runs one that must end with the exit code 1, and returns its error.
func refuses(t *testing.T, words string, args ...string) string {
	t.Helper()
	out, err := run(append(strings.Fields(words), args...)...)
	if err == nil || exitCode(err) != exitError {
		t.Fatalf("%s %v: error %v, printed\n%s", words, args, err, out)
	}
	return err.Error()
}

func mentions(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is not in:\n%s", part, text)
		}
	}
}

// startedWith starts a member, which is stopped with the test at the latest.
func startedWith(t *testing.T, c config.Member) *server.Server {
	t.Helper()
	s, err := server.Start(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close(context.Background()) })
	return s
}

// runBackups runs a member until a bucket has so many histories, and the last leads to a revision
// and has its file for etcdutl. A new leader uploads at once, so no test waits for the interval.
func runBackups(t *testing.T, c config.Member, bucket string, histories int, revision int64) seriesListing {
	t.Helper()
	c.BackupTo = urlOf(bucket)
	s := startedWith(t, c)
	for end := time.Now().Add(suite.Timeout()); ; time.Sleep(10 * time.Millisecond) {
		all := listed(t, bucket)
		if len(all) == histories {
			l := all[histories-1]
			if n := len(l.Spans); n > 0 && l.Spans[n-1].To.Revision >= revision && len(l.EtcdFiles) > 0 &&
				hasNoted(t, s, l.Spans[n-1].To.Entry) {
				break
			}
		}
		if time.Now().After(end) {
			t.Fatalf("revision %d is not uploaded as history number %d: %+v", revision, histories, all)
		}
	}
	if err := s.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	return listed(t, bucket)[histories-1]
}

// hasNoted says whether a member's log tells that an entry is uploaded. If it is stopped before
// that, its next start uploads a base.
func hasNoted(t *testing.T, s *server.Server, entry uint64) bool {
	t.Helper()
	answer, err := http.Get("http://" + s.ClientAddr().String() + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	metrics, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	has := func(line string) bool { return strings.Contains(string(metrics), "\n"+line+"\n") }
	return has("detcd_backup_unshipped_age_seconds 0") &&
		!has(fmt.Sprint("etcd_server_proposals_applied_total ", entry))
}

// storyLease is the lease of the story, and storyEnd its last revision.
const storyLease, storyEnd = "leased", 7

// uploadedStory has a member upload this, with each line in an object of its own. It returns the
// bucket, the member's data directory, and a time between revisions 3 and 4.
//
//	k=2 (the base; each value of k is its revision)
//	k=3, k=4, a large value
//	a key with a lease, users, authentication, k=7
func uploadedStory(t *testing.T, recipients ...string) (bucket, dir string, between time.Time) {
	t.Helper()
	bucket, dir = t.TempDir(), t.TempDir()
	config := configFor(dir)
	config.BcryptCost = 4
	chapter := func(revision int64, write func(context.Context, *clientv3.Client) error) {
		during(t, startedWith(t, config), write)
		withBackups := config
		withBackups.BackupRecipients = recipients
		runBackups(t, withBackups, bucket, 1, revision)
	}
	chapter(2, func(ctx context.Context, c *clientv3.Client) error {
		return errorOf(c.Put(ctx, "k", "2"))
	})
	chapter(5, func(ctx context.Context, c *clientv3.Client) error {
		err := errorOf(c.Put(ctx, "k", "3"))
		time.Sleep(2 * time.Millisecond) // entries have their times in milliseconds
		between = time.Now()
		time.Sleep(2 * time.Millisecond)
		return errors.Join(err, errorOf(c.Put(ctx, "k", "4")), errorOf(c.Put(ctx, "large", large("l"))))
	})
	chapter(storyEnd, func(ctx context.Context, c *clientv3.Client) error {
		lease, err := c.Grant(ctx, 3600)
		if err != nil {
			return err
		}
		err = errors.Join(errorOf(c.Put(ctx, storyLease, "", clientv3.WithLease(lease.ID))),
			errorOf(c.UserAdd(ctx, "root", "secret")), errorOf(c.UserGrantRole(ctx, "root", "root")),
			errorOf(c.AuthEnable(ctx)))
		if err != nil {
			return err
		}
		return errorOf(clientOf(t, c.Endpoints()[0], "root").Put(ctx, "k", "7"))
	})
	return bucket, dir, between
}

func errorOf[T any](_ T, err error) error { return err }

// clientOf logs in as a user of the story, if one is named.
func clientOf(t *testing.T, endpoint, user string) *clientv3.Client {
	t.Helper()
	config := clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop(),
		DialTimeout: suite.Timeout()}
	if user != "" {
		config.Username, config.Password = user, "secret"
	}
	c, err := clientv3.New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// hasK starts a member, and checks the revision of its data and the value of k.
func hasK(t *testing.T, dir string, revision int64, value string) {
	t.Helper()
	during(t, restarted(t, dir), func(ctx context.Context, c *clientv3.Client) error {
		got, err := c.Get(ctx, "k")
		if err == nil && (!isAt(ctx, c, got.Header.Revision, revision) || len(got.Kvs) != 1 ||
			string(got.Kvs[0].Value) != value) {
			t.Errorf("it has %v, want k=%s at revision %d", got, value, revision)
		}
		return err
	})
}

// isAt reports whether a cluster at revision head has the data of a revision: it is still there, or
// has skipped the following ones.
func isAt(ctx context.Context, c *clientv3.Client, head, revision int64) bool {
	read := func(revision int64) error {
		_, err := c.Get(ctx, "k", clientv3.WithRev(revision))
		return err
	}
	return head == revision ||
		read(revision) == nil && errors.Is(read(revision+1), rpctypes.ErrCompacted)
}

// hasWholeStory checks that a member has keys, their past, the lease and the users.
func hasWholeStory(t *testing.T, s *server.Server) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	at := s.ClientAddr().String()
	root := clientOf(t, at, "root")
	if _, err := clientOf(t, at, "").Get(ctx, "k"); !errors.Is(err, rpctypes.ErrUserEmpty) {
		t.Errorf("without a login: error %v", err)
	}
	all, err := root.Get(ctx, "", clientv3.WithPrefix())
	if err != nil || !isAt(ctx, root, all.Header.Revision, storyEnd) || len(all.Kvs) != 3 ||
		string(all.Kvs[0].Value) != "7" || string(all.Kvs[1].Value) != large("l") {
		t.Fatalf("it has %v, error %v", all, err)
	}
	lease, err := root.TimeToLive(ctx, clientv3.LeaseID(all.Kvs[2].Lease), clientv3.WithAttachedKeys())
	if err != nil || lease.GrantedTTL != 3600 || len(lease.Keys) != 1 ||
		string(lease.Keys[0]) != storyLease {
		t.Errorf("the lease is %+v, error %v", lease, err)
	}
	past, err := root.Get(ctx, "k", clientv3.WithRev(3))
	if err != nil || len(past.Kvs) != 1 || string(past.Kvs[0].Value) != "3" {
		t.Errorf("at revision 3 it has %v, error %v", past, err)
	}
}

// copyOfBucket is for a test that changes a bucket.
func copyOfBucket(t *testing.T, bucket string) string {
	t.Helper()
	to := t.TempDir()
	if err := os.CopyFS(to, os.DirFS(bucket)); err != nil {
		t.Fatal(err)
	}
	return to
}

// filesOf returns the files of a bucket that match a pattern, oldest first.
func filesOf(t *testing.T, bucket, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(bucket, filepath.FromSlash(pattern)))
	if err != nil || len(files) == 0 {
		t.Fatalf("%s has no %s: error %v", bucket, pattern, err)
	}
	return files
}

// vacant is the path of a directory that is not there yet.
func vacant(t *testing.T) string { return filepath.Join(t.TempDir(), "new") }
