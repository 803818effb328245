package server

import (
	"context"
	"os"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/disk/offlinedir"
)

// One member of three is restored with the flags that it always had. It has its old ids, but takes
// no part in the old cluster, and says what to do. That helps.
func TestRestore_OfOneMemberIsRefusedByTheOthers(t *testing.T) {
	servers := startThree(t, func(c *config.Member) { c.StrictReconfig = false })
	client := dial(t, servers[0])
	put, err := client.Put(bounded(t), "k", "in the backup")
	if err != nil {
		t.Fatal(err)
	}
	backup := saved(t, client)
	if _, err := client.Put(bounded(t), "k", "newer"); err != nil {
		t.Fatal(err)
	}
	c, id := servers[2].config, servers[2].instance().self
	empty := func(s *Server) {
		t.Helper()
		if stop(t, s); os.RemoveAll(c.DataDir) != nil {
			t.Fatal("the data directory stays")
		}
	}
	empty(servers[2])
	done, err := offlinedir.RestoreBackup(offlinedir.RestoreOptions{Path: backup, Name: c.Name, DataDir: c.DataDir,
		InitialCluster: c.InitialCluster, InitialClusterToken: c.InitialClusterToken, AdvertisePeerURLs: c.AdvertisePeerURLs})
	if err != nil || done.Member != id || done.Cluster != put.Header.ClusterId {
		t.Fatalf("restored as %+v, want member %v of cluster %x; error %v", done, id, put.Header.ClusterId, err)
	}
	core, lines := observer.New(zap.ErrorLevel)
	c.Logger = zap.New(core)
	odd, err := Start(c)
	if err != nil {
		t.Fatal(err)
	}
	defer odd.Close(context.Background())
	await(t, "refusal", func() bool {
		return lines.FilterMessageSnippet("#members-have-different-histories").Len() > 0
	})
	if status := odd.instance().driver.Status(); status.Leader != 0 {
		t.Errorf("it follows member %v", status.Leader)
	}

	empty(odd)
	c.RepairFromPeers = true
	repaired, err := Start(c)
	if err != nil {
		t.Fatal(err)
	}
	defer repaired.Close(context.Background())
	select {
	case <-repaired.Ready():
	case <-bounded(t).Done():
		t.Fatal("it is not repaired")
	}
	got, err := dial(t, repaired).Get(bounded(t), "k", clientv3.WithSerializable())
	if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "newer" {
		t.Errorf("after the repair: %v, error %v", got, err)
	}
}
