package e2e

import (
	"os/exec"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// A single member starts while the disk that /etc/fstab declares for its data is not mounted. The
// script has a mount namespace of its own, and follows both parts of the refusal's advice.
func TestUnmountedDisk_StartsNoEmptyMember(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	needsNetworkOfItsOwn(t, "bash", "unshare", "mount")
	const script = `set -ex
server=$1 ctl="$2 --endpoints=$3"
flags="--data-dir mnt/data --listen-client-urls http://$3 --advertise-client-urls http://$3"
flags="$flags --listen-peer-urls http://$4"
trap 'kill $(jobs -p) 2> /dev/null || true' EXIT
serve() { $server $flags 2>> log & for _ in {1..60}; do $ctl get k && return; sleep 1; done; }
stop() { kill $!; wait $! || true; }
mkdir mnt disk
echo "$PWD/disk $PWD/mnt none bind,nofail" > fstab
mount --bind fstab /etc/fstab
mount $PWD/mnt; serve; $ctl put k kept; stop
umount mnt
timeout 60 $server $flags 2> refusal && exit 1
grep -F "mount $PWD/mnt" refusal
mount $PWD/mnt; serve; $ctl get k | grep kept; stop
umount mnt
: > fstab; serve; $ctl put k new; stop`
	cmd := exec.Command("unshare", "--mount", "bash", "-c", script, "bash",
		serverBinary, etcdctlBinary, freeAddress(t), freeAddress(t))
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}
