package main

import (
	"context"
	"os"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/netio/atrest"
	"github.com/detcd/detcd/netio/bucket"
	"github.com/detcd/detcd/node/archive"
	"github.com/detcd/detcd/node/offline"
)

// Verifying begins with the oldest objects, and the leader removes these meanwhile.
func TestBackup_WhatIsPrunedWhileItIsVerifiedIsNotBad(t *testing.T) {
	dir, config := t.TempDir(), configFor(t.TempDir())
	ship(t, config, dir, 1, 1)
	first := copyOfBucket(t, dir)
	if err := os.RemoveAll(filesOf(t, dir, "*/base")[0]); err != nil { // so another base follows
		t.Fatal(err)
	}
	during(t, startedWith(t, config), func(ctx context.Context, c *clientv3.Client) error {
		return errorOf(c.Put(ctx, "k", "2"))
	})
	history := ship(t, config, dir, 1, 2).History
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
	from := &offline.Shipped{Bucket: b, Catalog: all[0]}
	found, err := atrest.VerifyShipped(from)
	if err != nil || len(found.Bad) > 0 || len(found.Spans) != 1 || found.Spans[0].To.Revision != 2 {
		t.Errorf("bad are %v, the spans %v: error %v", found.Bad, found.Spans, err)
	}
	// No pruning takes the last base.
	if err := b.Remove(all[0].Bases[1].Name()); err != nil {
		t.Fatal(err)
	}
	if found, err := atrest.VerifyShipped(from); err != nil || len(found.Bad) == 0 {
		t.Errorf("without a base nothing is bad: error %v", err)
	}
}
