package boot

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/statemachine"
)

// Distributions that manage etcd restore it with etcd's own code, and then start the server on the
// result. So a start takes over an etcd directory if no other member's data is needed:
//
//   - The member is the only one, so it has every acknowledged write.
//   - The directory is freshly restored. All members of that restore have the same state, and a
//     later write was acknowledged only if a majority has it. Their directories are not taken over.
//
// In any other case, members that took over their own directories would begin with different
// states.

// Etcd is an etcd data directory, which is locked until Close.
type Etcd struct {
	// Restoration has etcd's ids. Its initial members are all that the cluster may have according
	// to the whole WAL, including learners.
	Restoration
	// Restored is set if the directory comes from a restore, and has no later entry.
	Restored bool
	// Bumped is set if that restore has bumped the revision.
	Bumped bool
	// WALDir is the absolute path of its WAL directory, or empty for member/wal.
	WALDir string
	Close  func() error
}

var (
	markTakenOver    = mark.Rare("a start takes over an etcd data directory")
	markRestoredOver = mark.Rare("a start finds an etcd restore among detcd's files")
)

// FrozenWarning is shown when restored or imported data has the cluster-wide CORRUPT alarm.
const FrozenWarning = "this data has the cluster-wide CORRUPT alarm, so the cluster will refuse " +
	"writes. If a shadow's promotion raised it, the promoted cluster may have later writes. If " +
	"this is the data that you want, start the cluster and run `detcdctl alarm disarm`"

// errFrozen refuses the source's directory after a shadow's promotion. A fresh restore with the
// same alarm is taken over, since the operator has chosen that state.
var errFrozen = errors.New("it has the cluster-wide CORRUPT alarm, with which a promotion " +
	"freezes etcd, so it may lack all later writes. If a shadow was promoted, set --data-dir to " +
	"the shadow's directory. Otherwise start etcd, and resolve the alarm there first")

// takeOver converts an etcd directory to detcd's format. If it cannot, its error wraps refusal.
func (s *Start) takeOver(refusal error) (err error) {
	refuse := func(cause error) error {
		return fmt.Errorf("%w. This start could not take it over: %w", refusal, cause)
	}
	// Unlike refusal, this does not advise an import.
	wrongDir := func(cause error) error {
		return fmt.Errorf("%s: %w (its data is unchanged): %w", s.DataDir, datadir.ErrStockEtcd, cause)
	}
	if s.Shadow {
		return wrongDir(errors.New("--follow needs an empty directory of its own. " +
			"Check --data-dir and ETCD_DATA_DIR"))
	}
	etcd, err := s.OpenEtcd()
	if err != nil {
		return refuse(err)
	}
	defer func() { err = errors.Join(err, etcd.Close()) }()
	hasDetcdFiles := datadir.HoldsDetcd(s.FileSystem, s.DataDir)
	if err := etcd.checkTakeover(hasDetcdFiles); err != nil {
		return refuse(err)
	}
	s.Logger.Log(port.Info, "taking over the data directory of etcd", "data-dir", s.DataDir)
	// The alarm may be in the WAL only, so it is not known before the state is built.
	frozen := false
	opts := etcd.Restoration
	// Only a restore loses writes. A replaced binary is the sole member, and keeps the revisions
	// even with --force-new-cluster, which etcd lets stay in the flags.
	opts.KeepRevisions = etcd.Bumped || !etcd.Restored
	opts.State = func(b offline.RestoreHooks) (*statemachine.Machine, error) {
		state, err := etcd.State(b)
		frozen = err == nil && state.Corrupt(0)
		if frozen && !etcd.Restored {
			return nil, errFrozen
		}
		return state, err
	}
	var revision int64
	write := func(d *datadir.Dir) (err error) {
		revision, err = Restore(s.FileSystem, d, opts)
		return err
	}
	kept, err := datadir.TakeOver(s.FileSystem, s.DataDir, etcd.WALDir, write)
	if errors.Is(err, errFrozen) {
		return wrongDir(err)
	} else if errors.Is(err, errors.ErrUnsupported) {
		return refuse(err)
	} else if err != nil {
		return fmt.Errorf("take over the data directory of etcd at %s: %w", s.DataDir, err)
	}
	markTakenOver.Hit()
	markRestoredOver.HitIf(hasDetcdFiles)
	s.Logger.Log(port.Warn, "took over the data directory of etcd. Its files are kept, but will "+
		"lack all later writes: to roll back, use `detcdutl export`",
		"kept-in", strings.Join(kept, ", "), "revision", revision)
	if frozen {
		s.Logger.Log(port.Warn, FrozenWarning)
	}
	return nil
}

// checkTakeover returns an error if taking the directory over may be unsafe.
func (e *Etcd) checkTakeover(hasDetcdFiles bool) error {
	self := slices.IndexFunc(e.Identity.InitialMembers, func(p core.Peer) bool { return p.ID == e.Identity.Self })
	switch members := len(e.Identity.InitialMembers); {
	case hasDetcdFiles && !e.Restored:
		return errors.New("member/ also contains detcd files, so you must choose which data to keep")
	case members > 1 && !e.Restored:
		return fmt.Errorf("according to its WAL the cluster may have %d members, and another "+
			"member may have later entries", members)
	case self < 0 || len(e.Identity.InitialMembers[self].PeerURLs) == 0:
		return errors.New("its member was removed, or has not joined its cluster yet")
	}
	return nil
}
