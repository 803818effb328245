package runbook_test

import (
	"testing"

	"github.com/detcd/detcd/internal/e2e/runbook"
)

// Each runbook starts from the data, settings, files and shells that the earlier ones have left.
func TestChain(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(site *runbook.Site) { bootstrapEtcd(site, "3.7", runbook.Debian, nil).chain() })
}

// Wherever etcd has its settings, each way there and back works.
func TestChain_OnEachLayout(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	for _, layout := range []runbook.Layout{runbook.Debian, runbook.Flags, runbook.ConfigFile} {
		t.Run(string(layout), func(t *testing.T) {
			t.Parallel()
			runbook.Run(t, func(site *runbook.Site) {
				s := bootstrapEtcd(site, "3.7", layout, nil)
				s.follow(s.withShadow, s.rollBackByExport, s.bySnapshot, s.rollBackBySnapshot)
			})
		})
	}
}

// Only etcd has disks of its own. The migration must give them to detcd.
func TestChain_OnMountPoints(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(site *runbook.Site) {
		s := bootstrapEtcdOnMountPoints(site)
		s.chain()
		for _, m := range s.machines {
			m.Sh(`findmnt -no FSROOT /var/lib/detcd | grep etcd/default/detcd-data
				findmnt -no FSROOT /var/lib/detcd-wal | grep srv/wal/detcd-wal
				ls -d /var/lib/etcd/default/lost+found /srv/wal/lost+found /srv/wal/etcd.set-aside-1/*.wal
				grep KEY_FILE=/etc/etcd/key /etc/default/detcd
				rm -rf /var/lib/etcd /srv/wal/* || true # as when etcd's package is purged
				ls /var/lib/detcd/member/snapshot/reach /var/lib/detcd-wal/wal/*.seg`)
		}
		// A reboot at which the unit fails, and a restore that misses the disk.
		const unit = "$(sed -n s/^ExecStart=//p /etc/systemd/system/detcd-data.service)"
		s.machines[0].Sh("systemctl stop detcd; umount /var/lib/detcd; mkdir /var/lib/detcd/member")
		s.refuses(unit, "while its disk was not mounted")
		s.machines[0].Sh("detcdutl set-aside --data-dir=/var/lib/detcd; " + unit + "; systemctl start detcd")
	})
}

func bootstrapEtcdOnMountPoints(s *runbook.Site) *migration {
	for _, m := range s.Machines(1, 2, 3) {
		m.Mount("/var/lib/etcd/default")
		m.Mount("/srv/wal")
		m.Sh("wal=/var/lib/detcd-wal")
		m.Sh("mkdir /etc/etcd; ln -s /etc/detcd/member.key /etc/etcd/key")
	}
	settings := []string{"ETCD_WAL_DIR=/srv/wal/etcd", "ETCD_KEY_FILE=/etc/etcd/key"}
	return bootstrapEtcd(s, "3.7", runbook.Debian, settings)
}

func (s *migration) chain() {
	startBucket(s.Site)
	s.follow(
		s.withShadow, s.rollBackBySnapshot, s.withShadow, s.restore, s.quorumLoss, s.repair, s.replace,
		// The second pass begins on etcd too. Its early repair leaves that flag set.
		s.rollBackByExport,
		s.withShadow, s.rollBackBySnapshot, s.withShadow, s.repair, s.restore, s.quorumLoss, s.replace,
		s.rollBackByExport, s.bySnapshot, s.restoreFile, s.salvage,
	)
}

// The members keep --initial-cluster-state=new, so only the setting prevents an empty cluster.
func TestFailedRecoverySteps_OnMountPoints(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(site *runbook.Site) {
		startBucket(site)
		for _, m := range site.Machines(1, 2, 3) {
			m.Mount("/var/lib/detcd")
			m.Mount("/var/lib/detcd-wal")
			m.Sh("wal=/var/lib/detcd-wal")
		}
		s := &migration{Site: site}
		s.detcd, s.machines = bootstrapDetcd(site, "ETCD_WAL_DIR=/var/lib/detcd-wal")
		s.PlantFailures = true
		for _, link := range []func(bool){s.restoreFile, s.restore, s.quorumLoss, s.salvage} {
			s.detcd.Set("ETCD_INITIAL_CLUSTER_STATE=new")
			s.follow(link)
		}
	})
}

func TestFailedMigrationSteps_OnMountPoints(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(site *runbook.Site) {
		s := bootstrapEtcdOnMountPoints(site)
		s.PlantFailures = true
		s.follow(s.bySnapshot, s.rollBackBySnapshot, s.withShadow, s.rollBackByExport)
		for _, m := range s.machines { // nothing is mounted any more, and the data can be deleted
			m.Sh(`ls /var/lib/etcd/default/detcd-data/live/*/member/IDENTITY
				ls /srv/wal/detcd-wal/live/*/wal/*.seg
				rm -r /var/lib/etcd/default/detcd-data /srv/wal/detcd-wal /var/lib/detcd`)
		}
	})
}

func (s *migration) follow(links ...func(interrupted bool)) {
	for i, link := range links {
		s.T.Logf("link %d", i+1)
		link(false)
		s.Check()
	}
}

func (s *migration) restore(bool) {
	enableBackups(s.Site, s.machines)
	restoreFromBucket(s.Site, s.machines, awaitUpload(s.Site), nil)
}

func (s *migration) quorumLoss(bool) {
	loseQuorum(s.Site, s.detcd)
	s.detcd.Set("ETCD_BACKUP_TO=off") // the bucket may be ahead, and its refusal advises this
	recoverFromQuorumLoss(s.Site, s.machines, false)
}

func (s *migration) repair(bool) {
	s.detcd[1].Kill()
	s.machines[1].Sh("find /var/lib/detcd $wal -mindepth 1 -delete")
	repair(s.Site, s.machines[1])
}

func (s *migration) replace(bool)     { replaceManually(s.Site, s.detcd[0], false) }
func (s *migration) restoreFile(bool) { restoreFromFile(s.Site, s.machines, false) }
func (s *migration) salvage(bool)     { damageAndSalvage(s.Site, s.detcd, s.machines, false) }
