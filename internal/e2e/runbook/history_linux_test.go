package runbook_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/runbook"
	"github.com/detcd/detcd/internal/testutil/suite"
)

const historiesRunbook = "disaster-recovery.md#members-have-different-histories"

// bootstrapAgain starts all members on empty disks, and then gives the first its disk back. The
// empty cluster gets a later Raft log than the survivor's. The writer stays paused.
func bootstrapAgain(s *runbook.Site, c runbook.Cluster) {
	s.Writer.Pause()
	c[0].Machine.Sh("detcdctl --endpoints=https://127.0.0.1:2379 get any") // it has all writes
	c.Kill()
	wiped := c[1:]
	for _, v := range wiped {
		v.Machine.Sh("rm -r /var/lib/detcd")
	}
	c[0].Machine.Sh("mv /var/lib/detcd/member survivor")
	c.Start()
	c[0].Kill()
	c[0].Machine.Sh("rm -r /var/lib/detcd/member; mv survivor /var/lib/detcd/member")
	for range 3 { // each start raises the term
		wiped.Kill()
		wiped.Start()
	}
	c[1].Machine.Sh("detcdctl --endpoints=https://127.0.0.1:2379 put stray write")
}

// awaitSplit waits until top, at this member alone, reports a different history.
func awaitSplit(s *runbook.Site, v *runbook.Service) {
	s.T.Helper()
	s.Eventually("top reports the split", func() error {
		output, _ := v.Machine.Try("detcdctl --endpoints=https://127.0.0.1:2379 top")
		if !strings.Contains(output, "Split: ") || !strings.Contains(output, historiesRunbook) {
			return fmt.Errorf("at %v it prints:\n%s", v, output)
		}
		return nil
	})
	awaitLogged(s, v, historiesRunbook)
}

// compareSides begins a recovery, whose refusal must set the first member apart from the others.
func compareSides(s *runbook.Site, m []*runbook.Machine) *recoveryRun {
	s.T.Helper()
	r := beginRecovery(s)
	r.set("from=survivors", m...)
	r.awaitTop(m[0], "have different histories")
	sides := regexp.MustCompile(`m\d has history (\w+) of cluster \w+, up to revision \d+`)
	s.Eventually("the sides are logged", func() error {
		found := sides.FindAllStringSubmatch(m[0].Service("detcd").Log(), 3)
		if len(found) != 3 || found[0][1] == found[1][1] || found[1][1] != found[2][1] {
			return fmt.Errorf("the log does not tell them apart: %q", found)
		}
		return nil
	})
	return r
}

func TestDifferentHistories_KeepTheSurvivor(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		c, m := bootstrapDetcd(s, "ETCD_REPAIR_FROM_PEERS=true")
		bootstrapAgain(s, c)
		m[0].Sh("systemctl start --no-block detcd")
		for _, v := range c {
			awaitSplit(s, v)
		}

		r := compareSides(s, m)
		s.Writer.Resume()
		if interrupted {
			r.interrupt(m[0])
		}
		r.set("from=survivors members=m1", m...)
		r.finish(m)

		m[0].Sh(`test -z "$(detcdctl get stray)"`)
		m[1].Sh("detcdutl recover --data-dir " + r.oldData())
		m[1].Sh("detcdutl verify --data-dir " + r.oldData() + " | grep ' 1 keys'")
	})
}

// --repair-from-peers must not trade what is left of the data for the empty cluster's.
func TestDifferentHistories_SalvageTheDamagedSurvivor(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		c, m := bootstrapDetcd(s, "ETCD_REPAIR_FROM_PEERS=true")
		s.Writer.Pause() // so that no write of the writer follows the damage
		const put = "detcdctl --endpoints=https://127.0.0.1:2379 put "
		m[0].Sh(put + "before x; " + put + "marker to-be-damaged; " + put + "after x")
		bootstrapAgain(s, c)
		m[0].Sh("sed -i s/to-be-damaged/it-is-damaged/ /var/lib/detcd/member/wal/*.seg")

		const checksums = "cd /var/lib/detcd; ls; cksum member/wal/* member/snapshot/*; cd"
		before := m[0].Sh(checksums)
		wantRefusal(s, c[0], historiesRunbook)
		awaitLogged(s, c[0], "its data may be the last copy")
		if after := m[0].Sh(checksums); after != before {
			s.T.Fatalf("the refused repair has changed the files from\n%s\nto\n%s", before, after)
		}

		salvage(s, s.Open(salvageRunbook), m, interrupted)
	})
}

// restoreAlone restores the first member with the running cluster's token.
func restoreAlone(s *runbook.Site, v *runbook.Service) {
	v.Machine.Sh(`detcdctl --endpoints=https://127.0.0.1:2379 snapshot save backup
		systemctl stop detcd
		rm -r /var/lib/detcd
		. /etc/default/detcd
		detcdutl snapshot restore backup --data-dir /var/lib/detcd --name m1 \
			--initial-cluster $ETCD_INITIAL_CLUSTER \
			--initial-advertise-peer-urls $ETCD_INITIAL_ADVERTISE_PEER_URLS
		systemctl start --no-block detcd`)
	awaitLogged(s, v, historiesRunbook)
	s.Writer.Await(20)
}

func TestDifferentHistories_KeepTheMajority(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(s *runbook.Site) {
		c, m := bootstrapDetcd(s)
		restoreAlone(s, c[0])
		r := beginRecovery(s)
		r.set("from=survivors", m...)
		r.awaitTop(m[1], "restored by hand at m1")
		r.set("from=survivors members=m2,m3", m...)
		r.finish(m)
	})
}

func TestDifferentHistories_KeepTheMajorityRunning(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(s *runbook.Site) {
		c, m := bootstrapDetcd(s)
		restoreAlone(s, c[0])
		c[0].Stop()
		m[0].Sh(setAside)
		repair(s, m[0])
	})
}

func repair(s *runbook.Site, m *runbook.Machine) {
	r := s.Open("disaster-recovery.md#replace-a-member")
	r.Step(1).On(m)
	r.Step(2).Until(m)
	r.Step(3).On(m)
}
