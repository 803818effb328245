package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/node/inspectpb"
)

func soonSo(t *testing.T, what string, so func() bool) {
	t.Helper()
	if !processtest.Poll(suite.Timeout(), 10*time.Millisecond, so) {
		t.Fatal("timed out waiting until ", what)
	}
}

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// sourceAndShadow starts a source, and returns its client and what a shadow of it is started with.
func sourceAndShadow(t *testing.T, bucket string) (*clientv3.Client, config.Member) {
	at := startedWith(t, configFor(t.TempDir())).ClientAddr().String()
	c := configFor(t.TempDir())
	c.InitialClusterToken, c.Follow, c.BackupTo = "shadow", []string{"http://" + at}, urlOf(bucket)
	return clientOf(t, at, ""), c
}

func awaitUploaded(t *testing.T, bucket string, revision int64) {
	t.Helper()
	soonSo(t, "all is uploaded", func() bool {
		all := listed(t, bucket)
		if len(all) == 0 {
			return false
		}
		spans := all[len(all)-1].Spans
		return len(spans) > 0 && spans[len(spans)-1].To.Revision >= revision
	})
}

func TestBackup_RefusesARevisionThatAPromotionHasSkipped(t *testing.T) {
	suite.Long(t, suite.RealTime)
	bucket, ctx := t.TempDir(), t.Context()
	source, config := sourceAndShadow(t, bucket)
	succeed(t, errorOf(source.Put(ctx, "k", "2")))
	shadow := clientOf(t, startedWith(t, config).ClientAddr().String(), "")
	awaitUploaded(t, bucket, 2)
	succeed(t, errorOf(inspectpb.NewShadowClient(shadow.ActiveConnection()).Command(ctx,
		&inspectpb.ShadowCommand{Action: inspectpb.ShadowCommand_FORCE, BumpRevision: 1000})),
		errorOf(shadow.Put(ctx, "k", "1003")))
	awaitUploaded(t, bucket, 1003)
	says(t, "backup verify", urlOf(bucket))
	mentions(t, unrestored(t, bucket, "--to-revision", "5"), "use --to-revision 2 or 1002")
	for _, revision := range []int64{2, 1002} {
		made := vacant(t)
		says(t, fmt.Sprint("restore --to-revision ", revision), "--from", urlOf(bucket),
			"--data-dir", made)
		hasK(t, made, revision, "2")
	}
}

// The cluster has run empty, with its bucket, before it is given --follow.
func TestBackup_RestoresNoHalfCopy(t *testing.T) {
	bucket, ctx := t.TempDir(), t.Context()
	source, config := sourceAndShadow(t, bucket)
	succeed(t, errorOf(source.Put(ctx, "k", "2")), errorOf(source.Put(ctx, "other", "3")),
		errorOf(source.Put(ctx, "k", "4")), errorOf(source.Compact(ctx, 4)))
	alone := config
	alone.Follow = nil
	runBackups(t, alone, bucket, 1, 1)
	startedWith(t, config)
	awaitUploaded(t, bucket, 4)
	mentions(t, unrestored(t, bucket, "--to-revision", "3"), "had not finished copying")
}

// The daily file in the bucket has the same writer as a snapshot.
func TestBackup_AShadowsFileGivesEachLeaseATime(t *testing.T) {
	bucket, ctx := t.TempDir(), t.Context()
	source, config := sourceAndShadow(t, bucket)
	shadow := clientOf(t, startedWith(t, config).ClientAddr().String(), "")
	awaitUploaded(t, bucket, 1)
	lease, err := source.Grant(ctx, 3600)
	succeed(t, err)
	succeed(t, errorOf(source.Put(ctx, "k", "", clientv3.WithLease(lease.ID))))
	succeed(t, errorOf(shadow.Get(ctx, "k")))
	in, err := shadow.Snapshot(ctx)
	succeed(t, err)
	content, err := io.ReadAll(in)
	file, made := filepath.Join(t.TempDir(), "db"), vacant(t)
	succeed(t, err, in.Close(), os.WriteFile(file, content, 0o600))
	says(t, "snapshot restore", file, "--data-dir", made)
	during(t, restarted(t, made), func(ctx context.Context, c *clientv3.Client) error {
		got, err := c.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys())
		if err == nil && (got.GrantedTTL < 60 || len(got.Keys) != 1) {
			t.Errorf("the lease is %+v", got)
		}
		return err
	})
}
