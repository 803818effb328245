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
	"github.com/detcd/detcd/cmd/detcd-torture/way"
)

// backupsKeep is short, so that each new leader prunes, and the bucket fits on the disk.
const backupsKeep = 2 * time.Minute

// weather is what happens to the bucket in one storm, beside the faults of the members.
type weather struct {
	*run
	draws *rand.Rand
	// over notes the end of the present trouble; nil: there is none.
	over func()
}

func (r *run) newWeather() *weather {
	return &weather{run: r, draws: rand.New(rand.NewPCG(r.bucketRand.Uint64(), 0))}
}

// change may begin or end a trouble. So that lasts while members meet some faults.
func (w *weather) change() error {
	switch {
	case w.bucket == nil || w.draws.IntN(3) > 0:
		return nil
	case w.over != nil:
		return w.clear()
	case w.draws.IntN(2) == 0:
		w.over = w.fault("the bucket is away")
		return w.bucket.takeAway()
	}
	w.over = w.fault("the bucket can't be written")
	return w.bucket.protect()
}

func (w *weather) clear() error {
	if w.over == nil {
		return nil
	}
	w.over()
	w.over = nil
	w.say("the bucket is back")
	return w.bucket.mend()
}

// checkBucket takes members at their word: once they say that all is shipped, a cluster that is
// restored from the bucket has all that this one has. Nobody writes any more.
func (r *run) checkBucket() error {
	if r.bucket == nil {
		return nil
	}
	defer r.span("a cluster is restored from the bucket")()
	var revision int64
	err := r.insist("a member tells its revision", r.sound(),
		func(ctx context.Context, conn *way.Conn) (err error) {
			revision, err = load.Revision(ctx, conn)
			return err
		})
	if err == nil {
		err = r.eachSoon("says that all is in the bucket", allShipped)
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.ctx, 20*load.Patience)
	defer cancel()
	if err := r.server.RunUtl(ctx, "backup", "verify", r.bucket.url()); err != nil {
		return fmt.Errorf("the backups in the bucket: %w", err)
	}
	if err := r.compareRestored(ctx, revision, "restore", "--from", r.bucket.url()); err != nil {
		return err
	}
	return os.RemoveAll(r.path("restored"))
}

func allShipped(m *cluster.Member) error {
	age, err := m.Unshipped()
	if age > 0 {
		return errors.Join(err, fmt.Errorf("an entry has waited for %v", age))
	}
	return err
}
