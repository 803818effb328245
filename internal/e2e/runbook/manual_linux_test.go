package runbook_test

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/detcd/detcd/internal/e2e/runbook"
)

// These run the commands of offline.md#create-a-cluster-manually. Operators have scripts with them,
// from etcd and from the runbooks of 0.4.0.

func TestManually_Recover(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(s *runbook.Site) {
		c, m := bootstrapDetcd(s)
		loseQuorum(s, c)
		seen := s.Writer.Revision()
		c.Stop()
		output := m[0].Sh("detcdutl recover --data-dir /var/lib/detcd " +
			"--keep-members m2=https://10.0.0.2:2380,m3=https://10.0.0.3:2380")
		c[0].Start()
		kept := regexp.MustCompile(`--initial-cluster=(\S+)\s.* promote (\w+)`).
			FindAllStringSubmatch(output, -1)
		for i, printed := range kept {
			joiner := c[1+i]
			joiner.Machine.Sh(setAside)
			joiner.Set("ETCD_INITIAL_CLUSTER="+printed[1], "ETCD_INITIAL_CLUSTER_STATE=existing")
			joiner.Start()
			m[0].Sh("until detcdctl --endpoints=https://127.0.0.1:2379 member promote " +
				printed[2] + "; do sleep 0.2; done")
		}
		wantReload(s, c[1], seen)
	})
}

func TestManually_ForceNewCluster(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(s *runbook.Site) {
		c, _ := bootstrapDetcd(s)
		loseQuorum(s, c)
		seen := s.Writer.Revision()
		forceNewCluster(s, c, true)
		wantReload(s, c[1], seen)
		// The flag must work at the next quorum loss too, with no restart but the manual's.
		s.Writer.Pause()
		catchUp(s, c[0])
		c[1:].Kill()
		s.Writer.Resume()
		forceNewCluster(s, c, false)
	})
}

func forceNewCluster(s *runbook.Site, c runbook.Cluster, crash bool) {
	c.Stop()
	c[0].Set("ETCD_FORCE_NEW_CLUSTER=true")
	c[0].Start()
	if crash {
		s.Writer.Await(10)
		c[0].Kill()
		c[0].Start()
	}
	c[0].Machine.Sh("sed -i /ETCD_FORCE_NEW_CLUSTER/d /etc/default/detcd; systemctl restart detcd")
	for _, v := range c[1:] {
		v.Machine.Sh(setAside)
		addMember(s, v.Machine, false)
	}
}

// restoreMember sets a member's data aside, and runs a command of detcdutl with its flags.
func restoreMember(v *runbook.Service, command string) string {
	return v.Machine.Sh(fmt.Sprintf("%s; detcdutl %s --data-dir /var/lib/detcd --name %s "+
		"--initial-advertise-peer-urls https://127.0.0.1:2380 --initial-cluster %s "+
		"--initial-cluster-token restored-1",
		setAside, command, v.Machine.Name, v.Get("ETCD_INITIAL_CLUSTER")))
}

func TestManually_RestoreEachMember(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(s *runbook.Site) {
		startBucket(s)
		c, m := bootstrapDetcd(s, "ETCD_BACKUP_TO=s3://backups/prod")
		uploaded := awaitUpload(s)
		c.Kill()
		s.Writer.Pause()
		s.Writer.MayLoseAfter(uploaded)
		const fromBucket = "restore --from s3://backups/prod "
		flags := regexp.MustCompile(`in parallel, use: (.*)`).
			FindStringSubmatch(restoreMember(c[0], fromBucket))[1]
		for _, v := range c[1:] {
			restoreMember(v, fromBucket+flags)
		}
		c.Start()
		wantReload(s, c[1], s.Writer.Revision())
		s.Check()

		saved := saveSnapshot(s, m[0])
		m[0].Copy("/root/backup.db", m[1:]...)
		c.Stop()
		s.Writer.Pause()
		s.Writer.MayLoseAfter(saved)
		for _, v := range c {
			restoreMember(v, "snapshot restore backup.db")
		}
		c.Start()
		wantReload(s, c[1], s.Writer.Revision())
	})
}
