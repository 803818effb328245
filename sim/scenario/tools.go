package scenario

import (
	"errors"
	"path/filepath"
	"regexp"

	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// This file simulates detcdutl's commands on the directories of stopped members.

// runOnLatest runs a command with --compare-with on a member, and then on each member that its
// error recommends, until it succeeds. It returns that member, or nil if the run has failed.
func runOnLatest(r *Run, s *cluster.Replica,
	command func(s *cluster.Replica, others []string) error) *cluster.Replica {
	var err error
	for range r.Replicas {
		var others []string
		for _, o := range r.Present() {
			if log := fault.LogDir(o); o != s && log != "" {
				others = append(others, filepath.FromSlash("/log-of-"+o.Name))
				s.Host.Tree().Copy(o.Host.Tree(), log, others[len(others)-1])
			}
		}
		if err = fault.Offline(s, func() error { return command(s, others) }); err == nil {
			return s
		}
		r.Story.Say("%s is rejected: %v", s.Name, err)
		instead := useInsteadPattern.FindStringSubmatch(err.Error())
		if instead == nil {
			break
		}
		s, _ = r.ReplicaOf(instead[1]) // it is one of the members above
	}
	r.Failf(invariantGoesOn, "%s: %v", s.Name, err)
	return nil
}

var useInsteadPattern = regexp.MustCompile(`Use \S+log-of-(m\d+) instead`)

// keepsRevisions reports whether the operator gives --keep-revisions, as some members may run a
// build that cannot read a gap.
func keepsRevisions(r *Run) bool { return r.Checks.Older != 0 && r.Checks.Older < format.Gaps }

// dataOf locates a member's data.
func dataOf(s *cluster.Replica) (*offline.Data, error) {
	tree, f := s.Host.Tree(), &s.Flags
	layout, err := datadir.Locate(tree, f.DataDir, f.WALDir)
	if err != nil {
		return nil, err
	}
	data := boot.Data(tree, f.DataDir, f.WALDir, layout.Log, layout.Snapshots, s.Logger())
	data.HasRun = layout.HasRun
	return data, nil
}

// export converts a member's data to an etcd snapshot file.
func export(s *cluster.Replica, others []string) ([]byte, error) {
	data, err := dataOf(s)
	if err != nil {
		return nil, err
	}
	loaded, err := data.Read(false, boot.OtherDataDirs(s.Host.Tree(), others))
	if err != nil {
		return nil, err
	}
	defer loaded.Close()
	state, err := loaded.ToSingleMember(loaded.Identity.Member)
	if err != nil {
		return nil, err
	}
	return backupOf(state)
}

// errNoBackup means that a state has names that a snapshot file cannot represent.
var errNoBackup = errors.New("there is no backup of this state")

func backupOf(v *statemachine.View) (file []byte, err error) {
	w, err := etcddb.NewWriter(v)
	if err != nil {
		return nil, errors.Join(errNoBackup, err)
	}
	for part := w.Next(1 << 16); part != nil; part = w.Next(1 << 16) {
		file = append(file, part...)
	}
	return file, w.Err()
}

// Restore creates an initial member's data from a backup, as `detcdutl snapshot restore` does. Like
// users' scripts, it first removes only member/. It returns the initial state.
func Restore(s *cluster.Replica, file []byte, initialMembers []core.Peer,
	revisions offline.Revisions) (first *statemachine.Machine, err error) {
	opts := restorationOf(s, file, initialMembers, revisions)
	state := opts.State
	opts.State = func(b offline.RestoreHooks) (_ *statemachine.Machine, err error) {
		first, err = state(b)
		return first, err
	}
	err = restoreInto(s, opts)
	return first, err
}

// restoreInto replaces member/ by a restored one.
func restoreInto(s *cluster.Replica, opts boot.Restoration) error {
	tree := s.Host.Tree()
	if err := tree.RemoveAll(filepath.Join(s.Flags.DataDir, datadir.MemberName)); err != nil {
		return err
	}
	dir, err := s.OpenDir(true)
	if err == nil {
		_, err = boot.Restore(tree, dir, opts)
	}
	return err
}
