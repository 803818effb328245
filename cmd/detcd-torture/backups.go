package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/detcd/detcd/cmd/detcd-torture/cluster"
	"github.com/detcd/detcd/cmd/detcd-torture/load"
	"github.com/detcd/detcd/cmd/detcd-torture/protocol"
)

// backupRetention is short, so that each new leader prunes, and the bucket fits on the disk.
const backupRetention = 2 * time.Minute

// bucketFaults injects faults into the bucket during one storm, concurrently with member faults.
type bucketFaults struct {
	*run
	rng *rand.Rand
	// endFault records the end of the active fault. It is nil if there is none.
	endFault func()
}

func (r *run) newBucketFaults() *bucketFaults {
	return &bucketFaults{run: r, rng: rand.New(rand.NewPCG(r.bucketRand.Uint64(), 0))}
}

// step randomly injects a bucket fault, heals it, or does nothing. So a bucket fault spans several
// member faults.
func (b *bucketFaults) step() error {
	switch {
	case b.bucket == nil || b.rng.IntN(3) > 0:
		return nil
	case b.endFault != nil:
		return b.heal()
	case b.rng.IntN(2) == 0:
		b.endFault = b.beginFault("bucket unmounted")
		return b.bucket.unmount()
	}
	b.endFault = b.beginFault("bucket read-only")
	return b.bucket.makeReadOnly()
}

func (b *bucketFaults) heal() error {
	if b.endFault == nil {
		return nil
	}
	b.endFault()
	b.endFault = nil
	b.logf("bucket healed")
	return b.bucket.heal()
}

// checkBucket waits until the members report all entries as uploaded, and checks that a cluster
// restored from the bucket has the same keys. No client may be writing.
func (r *run) checkBucket() error {
	if r.bucket == nil {
		return nil
	}
	defer r.beginSpan("restore from the bucket")()
	var revision int64
	err := r.retry("read the revision", r.undamagedMember(),
		func(ctx context.Context, conn *protocol.Conn) (err error) {
			revision, err = load.Revision(ctx, conn)
			return err
		})
	if err == nil {
		err = r.awaitEachMember("uploads all entries", checkUploaded)
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.ctx, 20*load.OpTimeout)
	defer cancel()
	if err := r.server.RunUtl(ctx, "backup", "verify", r.bucket.url()); err != nil {
		return fmt.Errorf("verify the bucket: %w", err)
	}
	args := []string{"restore", "--from", r.bucket.url()}
	// A crash of all members may have left another series. Older builds do not name theirs.
	if series, err := r.undamagedMember().BackupSeries(); err == nil {
		args = append(args, "--series", series)
	}
	if err := r.compareRestored(ctx, revision, args...); err != nil {
		return err
	}
	return os.RemoveAll(r.path("restored"))
}

func checkUploaded(m *cluster.Member) error {
	age, err := m.BackupLag()
	if age > 0 {
		return errors.Join(err, fmt.Errorf("the oldest entry not uploaded is %v old", age))
	}
	return err
}
