package e2e

import (
	"os"
	"testing"
)

// An exported database holds data that no log entry does, so etcd must send it to new members.
func TestExport_MembersAddedToEtcdGetAllData(t *testing.T) {
	t.Parallel()
	ownFiles(t)
	etcd := stockServer(t)
	// The strict check would only delay each addition by five seconds.
	c := startCluster(t, 1, "--strict-reconfig-check=false")
	first := c.members[0]
	first.login = furnish(t, first)
	want := inventoryOf(t, first)
	first.stop()
	first.connection.Close() // it has no login
	first.connection = nil
	noError(t, os.Rename(first.dir, first.dir+"-detcd"))
	runs(t, ownUtl(t), "export", "--data-dir", first.dir+"-detcd", "--to", first.dir)
	first.runBuild(etcd)
	first.start()
	first.awaitServing()
	for range 2 {
		m, _ := c.addMember(first, false)
		m.runBuild(etcd)
		m.start()
		m.awaitServing()
		if got := inventoryOf(t, m); got != want {
			t.Fatalf("%s has\n%s\nwant\n%s", m.name, got, want)
		}
	}
	first.kill()
	first.start()
	first.awaitServing()
	if got := inventoryOf(t, first); got != want {
		t.Errorf("after a restart the exported member has\n%s\nwant\n%s", got, want)
	}
}
