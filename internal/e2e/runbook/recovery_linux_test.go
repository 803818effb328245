package runbook_test

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/runbook"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// One member's WAL is damaged, and then another one loses its disk.
func TestReplaceMember(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		c, m := bootstrapDetcd(s)
		for i, damage := range []string{
			"echo damage | dd of=$(ls /var/lib/detcd/member/wal/*1.seg) bs=1 seek=500 conv=notrunc",
			"rm -r /var/lib/detcd",
		} {
			old := c[i].ID()
			c[i].Kill()
			m[i].Sh(damage)
			s.Writer.Await(10)
			r := openAfterRefusal(s, c[i], "disaster-recovery.md#replace-a-member")
			if interrupted {
				c[2].Stop() // the repair waits for quorum
				job := r.Step(1).Start(m[i])
				awaitLogged(s, c[i], "waiting for the other members to replace")
				job.Interrupt()
				c[i].Kill()
				c[2].Start()
			}
			r.Step(1).On(m[i])
			r.Step(2).Until(m[i])
			r.Step(3).On(m[i])
			awaitLogged(s, c[i], "this member is repaired")
			m[i].Sh("test -d /var/lib/detcd/damaged-" + old)
			if c[i].ID() == old {
				s.T.Errorf("%v has kept its ID", c[i])
			}
		}
	})
}

// wantRefusal expects a start to fail with a link to this section.
func wantRefusal(s *runbook.Site, v *runbook.Service, name string) {
	s.T.Helper()
	_, err := v.Machine.Try("systemctl start detcd")
	if err == nil || !strings.Contains(v.Log(), name) {
		s.T.Fatalf("the start was not refused with a link to %s: %v", name, err)
	}
}

// openAfterRefusal opens the runbook that a refused start links to.
func openAfterRefusal(s *runbook.Site, v *runbook.Service, name string) *runbook.Runbook {
	s.T.Helper()
	wantRefusal(s, v, name)
	return s.Open(name)
}

func awaitLogged(s *runbook.Site, v *runbook.Service, text string) {
	s.T.Helper()
	s.Eventually(text, func() error {
		if !strings.Contains(v.Log(), text) {
			return errors.New("not in the log of " + v.String())
		}
		return nil
	})
}

func TestReplaceMemberManually(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		c, _ := bootstrapDetcd(s)
		replaceManually(s, c.Leader(), interrupted)
	})
}

const setAside = "detcdutl set-aside --data-dir=/var/lib/detcd --wal-dir=$wal"

// setAsideName returns the name under which a step's output says that detcd's data is kept.
func setAsideName(output string, m *runbook.Machine) string {
	_, rest, _ := strings.Cut(output, "is in "+m.Path("/var/lib/detcd")+"/")
	name, _, _ := strings.Cut(rest, ".")
	return name
}

func replaceManually(s *runbook.Site, lost *runbook.Service, interrupted bool) {
	id := lost.ID()
	lost.Kill()
	removeMember(s, lost.Machine, id)
	lost.Machine.Sh(setAside)
	addMember(s, lost.Machine, interrupted)
}

// catchUp makes a member apply all acknowledged writes, and returns its revision.
func catchUp(s *runbook.Site, v *runbook.Service) int64 {
	client := v.Client()
	defer client.Close()
	applied, err := client.Get(s.T.Context(), "any")
	if err != nil {
		s.T.Fatal(err)
	}
	return applied.Header.Revision
}

// loseQuorum leaves only the first member, which lacks the latest writes.
func loseQuorum(s *runbook.Site, c runbook.Cluster) {
	applied := catchUp(s, c[0])
	c[0].Stop()
	s.Writer.Await(10)
	c[1].Machine.Sh("ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 detcdctl put " + runbook.OldKey + " x")
	c.Kill()
	s.Writer.Pause()
	s.Writer.MayLoseAfter(applied)
	s.Writer.Resume()
	c[0].Machine.Sh("systemctl start --no-block detcd")
}

func TestQuorumLoss(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		c, m := bootstrapDetcd(s)
		loseQuorum(s, c)
		seen := s.Writer.Revision()
		m[1].Sh("rm -r /var/lib/detcd")

		recoverFromQuorumLoss(s, m, interrupted)
		wantReload(s, c[1], seen)
	})
}

// recoverFromQuorumLoss follows the runbook with the first machine as the survivor. The others
// return later.
func recoverFromQuorumLoss(s *runbook.Site, m []*runbook.Machine, interrupted bool) {
	r := beginRecovery(s)
	r.set("from=survivors", m[0])
	r.awaitTop(m[0], "no response from m2 and m3")
	if interrupted {
		r.interrupt(m[0])
	}
	const keys = "from=survivors members=m1"
	r.set(keys, m[0])
	r.awaitServing(m[0])
	s.Writer.Await(30)
	m[0].Sh("detcdctl --endpoints=https://127.0.0.1:2379 member list | grep -c unstarted | grep -x 2")
	m[2].Sh("systemctl start --no-block detcd") // an old member returns with its data
	r.set(keys, m[1:]...)
	r.finish(m)
}

// The operator has set etcd's flag too, and removes it when the start is refused.
func TestQuorumLoss_WithForceNewCluster(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(s *runbook.Site) {
		c, m := bootstrapDetcd(s)
		loseQuorum(s, c)
		c[0].Set("ETCD_FORCE_NEW_CLUSTER=true")
		r := beginRecovery(s)
		r.set("from=survivors members=m1", m[0])
		awaitLogged(s, c[0], "both create a cluster: remove one")
		c[0].Set("ETCD_FORCE_NEW_CLUSTER=false")
		r.set("from=survivors members=m1", m...)
		r.finish(m)
	})
}

// The survivor lacks uploaded writes, so the operator corrects the setting.
func TestQuorumLoss_TheBucketIsAhead(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(s *runbook.Site) {
		startBucket(s)
		c, m := bootstrapDetcd(s, "ETCD_BACKUP_TO=s3://backups/prod")
		awaitUpload(s)
		c[0].Stop()
		uploaded := awaitUpload(s)
		c.Kill()
		s.Writer.Pause()
		s.Writer.MayLoseAfter(uploaded)

		r := beginRecovery(s)
		r.set("from=survivors members=m1", m[0])
		awaitLogged(s, c[0], "Recover from the bucket, with series=")
		series := regexp.MustCompile(`with (series=\w+)`).FindStringSubmatch(c[0].Log())[1]
		r.set("from=s3://backups/prod members=m1 "+series, m...)
		r.finish(m)
	})
}

// Each member is stopped, copied and started in turn. Later all copies are put back.
func TestRestoreFromVolumeSnapshots(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		c, m := bootstrapDetcd(s)
		var copied int64
		for _, v := range slices.Backward(c) {
			copied = catchUp(s, v)
			v.Stop()
			v.Machine.Sh("cp -a /var/lib/detcd /tmp/copy")
			v.Start()
			s.Writer.Await(10)
		}
		c.Kill()
		s.Writer.Pause()
		s.Writer.MayLoseAfter(copied)
		for _, machine := range m {
			machine.Sh("rm -r /var/lib/detcd; cp -a /tmp/copy /var/lib/detcd")
		}
		m[0].Sh("systemctl start --no-block detcd")
		for _, older := range m[1:] { // in turn, or they could elect one of themselves
			older.Sh(`systemctl start --no-block detcd
				while systemctl is-active detcd > /dev/null; do sleep 0.2; done
				test -e /var/lib/detcd/member/STALE`)
		}
		s.Writer.Resume()

		r := beginRecovery(s)
		r.set("from=survivors", m[1:]...)
		if interrupted {
			r.interrupt(m[1])
			r.set("from=survivors", m[1])
		}
		r.set("from=survivors", m[0])
		r.finish(m)
	})
}

func TestSalvage(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		c, m := bootstrapDetcd(s)
		damageAndSalvage(s, c, m, interrupted)
	})
}

func damageAndSalvage(s *runbook.Site, c runbook.Cluster, m []*runbook.Machine, interrupted bool) {
	const put = "ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 detcdctl put "
	intact := s.Writer.Revision()
	m[0].Sh(put + "before x; " + put + "marker to-be-damaged; " + put + runbook.OldKey + " x")
	s.Writer.Await(10)
	c.Kill()
	s.Writer.Pause()
	s.Writer.MayLoseAfter(intact)
	s.Writer.Resume()
	m[0].Sh("sed -i s/to-be-damaged/it-is-damaged/ ${wal:-/var/lib/detcd/member}/wal/*.seg")

	salvage(s, openAfterRefusal(s, c[0], salvageRunbook), m, interrupted)
}

const salvageRunbook = "disaster-recovery.md#salvage-a-damaged-member"

// salvage follows that runbook on the first machine.
func salvage(s *runbook.Site, r *runbook.Runbook, m []*runbook.Machine, interrupted bool) {
	var recovery *recoveryRun
	r.Step(1).Do(func() {
		recovery = beginRecovery(s)
		recovery.set("from=survivors members=m1", m...)
		recovery.awaitTop(m[0], "the data of m1 is damaged")
	})
	output := r.Step(2).On(m[0])
	r.Fill("REVISION", regexp.MustCompile(`up to revision (\d+)`).FindStringSubmatch(output)[1])
	r.Fill("OLD", setAsideName(output, m[0]))
	if interrupted {
		r.Step(3).InterruptAfter(1, m[0])
		r.Step(2).On(m[0])
	}
	r.Step(3).On(m[0])
	recovery.finish(m)
}
