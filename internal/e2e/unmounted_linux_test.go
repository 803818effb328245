package e2e

import (
	"os/exec"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// runWithDeclaredDisk runs a script in a mount namespace of its own, whose /etc/fstab declares a
// disk for the directory mnt. It is not mounted yet.
func runWithDeclaredDisk(t *testing.T, isEtcd bool, dirFlags, script string) {
	t.Helper()
	const prelude = `set -ex
server=$1 ctl="$2 --endpoints=$3"
flags="$5 --listen-client-urls http://$3 --advertise-client-urls http://$3"
flags="$flags --listen-peer-urls http://$4"
trap 'kill $(jobs -p) 2> /dev/null || true' EXIT
serve() { $server $flags 2>> log & for _ in {1..60}; do $ctl get k && return; sleep 1; done; }
stop() { kill $!; wait $! || true; }
refused() { timeout 60 $server $flags 2> refusal && exit 1; grep -F "mount $PWD/mnt" refusal; }
mkdir mnt disk
echo "$PWD/disk $PWD/mnt none bind,nofail" > fstab
mount --bind fstab /etc/fstab
`
	server := serverBinary
	if isEtcd {
		server = stockServer(t)
	}
	cmd := exec.Command("unshare", "--mount", "bash", "-c", prelude+script, "bash",
		server, etcdctlBinary, freeAddress(t), freeAddress(t), dirFlags)
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}

// A single member starts while its disk is not mounted. etcd serves an empty store, and detcd
// refuses. Both parts of its advice work, and so do all starts with the disk.
func TestUnmountedDisk_StartsNoEmptyMember(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	needsNetworkOfItsOwn(t, "bash", "unshare", "mount")
	besideEtcd(t, func(t *testing.T, _ *member, isEtcd bool) {
		unmounted := "refused"
		if isEtcd {
			unmounted = `serve; test -z "$($ctl get k)"; stop`
		}
		runWithDeclaredDisk(t, isEtcd, "--data-dir mnt/data", `
mount $PWD/mnt; serve; $ctl put k kept; stop
umount mnt
`+unmounted+`
mount $PWD/mnt; serve; $ctl get k | grep kept; stop
umount mnt
: > fstab; serve; $ctl put k new; stop`)
	})
}

// The first start comes before the mount of the WAL's disk. It must not record that --wal-dir, or
// the next one would take its absence from the mounted disk for a lost WAL.
func TestUnmountedDisk_ARefusalLeavesNothing(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	needsNetworkOfItsOwn(t, "bash", "unshare", "mount")
	runWithDeclaredDisk(t, false, "--data-dir data --wal-dir mnt/wal", `
refused
test ! -e data; test ! -e mnt/wal
mount $PWD/mnt; serve; $ctl put k kept; stop`)
}
