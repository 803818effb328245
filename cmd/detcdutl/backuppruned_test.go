package main

import (
	"context"
	"os"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/netio/bucket"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/offline"
)

// Verifying begins with the oldest objects, and the leader removes these meanwhile.
func TestBackup_WhatIsPrunedWhileItIsVerifiedIsNotBad(t *testing.T) {
	dir, config := t.TempDir(), configFor(t.TempDir())
	runBackups(t, config, dir, 1, 1)
	first := copyOfBucket(t, dir)
	if err := os.RemoveAll(filesOf(t, dir, "*/base")[0]); err != nil { // so another base follows
		t.Fatal(err)
	}
	during(t, startedWith(t, config), func(ctx context.Context, c *clientv3.Client) error {
		return errorOf(c.Put(ctx, "k", "2"))
	})
	history := runBackups(t, config, dir, 1, 2).History
	if err := os.CopyFS(dir+"/"+history+"/base", os.DirFS(first+"/"+history+"/base")); err != nil {
		t.Fatal(err)
	}
	b, err := bucket.Open(urlOf(dir), bucket.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	all, err := archive.List(b)
	if err != nil {
		t.Fatal(err)
	}
	removed, err := archive.Retention{}.Prune(b, history, time.Now(), 99)
	if removed == 0 || err != nil {
		t.Fatalf("%d objects are pruned: error %v", removed, err)
	}
	from := &offline.BucketReader{Bucket: b, Catalog: all[0]}
	found, err := offlinedir.VerifyContinuous(from)
	if err != nil || len(found.Bad) > 0 || len(found.Intervals) != 1 || found.Intervals[0].To.Revision != 2 {
		t.Errorf("bad are %v, the spans %v: error %v", found.Bad, found.Intervals, err)
	}
	// No pruning takes the last base.
	if err := b.Remove(all[0].FullBackups[1].Name()); err != nil {
		t.Fatal(err)
	}
	if found, err := offlinedir.VerifyContinuous(from); err != nil || len(found.Bad) == 0 {
		t.Errorf("without a base nothing is bad: error %v", err)
	}
}
