package e2e

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// snapshotVolume copies a running member's directory at one instant. revert puts the copy back.
func (m *member) snapshotVolume() (revert func()) {
	m.t.Helper()
	copied := m.dir + ".copy"
	m.signal(syscall.SIGSTOP)
	noError(m.t, os.CopyFS(copied, os.DirFS(m.dir)))
	m.signal(syscall.SIGCONT)
	return func() { noError(m.t, errors.Join(os.RemoveAll(m.dir), os.Rename(copied, m.dir))) }
}

// One follower is down, and the other returns on a volume snapshot. Together they have a quorum,
// but only the third member has the writes. Each member takes that role, as the order of the
// campaigns follows their ids.
func TestVolumeSnapshot_LosesNoWriteIfItsHolderResponds(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	for i, restarts := range []bool{true, false, true} {
		t.Run(fmt.Sprint("holder ", i, ", restarts: ", restarts), func(t *testing.T) {
			c := startCluster(t, 3)
			holder := c.members[i]
			copied, lagging := c.others(holder)[0], c.others(holder)[1]
			equalMembers(t, c, putThrough(t, newClient(t, holder), "before", 1))
			lagging.kill()
			revert := copied.snapshotVolume()
			acked := putThrough(t, newClient(t, holder), "acknowledged", 50)
			copied.kill()
			revert()
			logged := len(holder.logText())
			if restarts {
				holder.kill()
				holder.start()
			}
			// A leader's heartbeat would expose the copy. And a busy machine may take longer for a
			// start than the census waits.
			eventually(t, "the holder is a candidate", func() error {
				if !strings.Contains(holder.logText()[logged:], "became pre-candidate") {
					return errors.New("not in its log")
				}
				return nil
			})
			copied.start()
			lagging.start()
			c.awaitServing()
			equalMembers(t, c, acked)
		})
	}
}

// The honest user nearest to an old copy: after a power loss, one of three machines stays down.
func TestPowerLoss_TwoOfThreeResume(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	clusterBesideEtcd(t, 3, func(t *testing.T, c *cluster, _ bool) {
		acked := putSome(t, c.startAll(), "before", 5)
		lost := c.leader()
		c.kill()
		c.members = c.others(lost)
		equalMembers(t, c.startAll(), acked)
	})
}
