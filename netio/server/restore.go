package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// Restoration says what a member's data is to be made of: a backup, and the flags with which the new cluster begins.
type Restoration struct {
	Path string // of the backup
	// State, unless nil, makes the state in place of that file.
	State func(offline.Beginning) (*statemachine.Machine, error)
	// These are as Config has them. DataDir must have no member yet. WALDir must not be there.
	Name, DataDir, WALDir               string
	InitialCluster, InitialClusterToken string
	AdvertisePeerURLs                   []url.URL
	SkipHashCheck                       bool
	// RevisionBump, unless 0, has the new cluster begin that many revisions later, with all before compacted. So clients that have seen revisions of after the backup start over.
	RevisionBump uint64
}

// Restored is what came of it.
type Restored struct {
	Member   port.MemberID
	Cluster  uint64
	Revision int64
}

// RestoreBackup makes the data directory of a member of a new cluster. Each member is given one, of the same backup and with the same flags. The backup is only read. After an error nothing is left of the
// directory.
func RestoreBackup(how Restoration) (done Restored, err error) {
	c := Config{Name: how.Name, InitialCluster: how.InitialCluster, InitialClusterToken: how.InitialClusterToken, AdvertisePeerURLs: how.AdvertisePeerURLs}
	who, err := flagsOf(&c).Founders()
	if err != nil {
		return done, err
	}
	before, err := os.ReadDir(how.DataDir)
	if !datadir.Vacant(disk.System, how.DataDir) || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return done, fmt.Errorf("data-dir %q not empty or could not be read: there must be no %s", how.DataDir, filepath.Join(how.DataDir, "member"))
	}
	if _, err := os.Lstat(how.WALDir); how.WALDir != "" && err == nil {
		return done, fmt.Errorf("wal-dir %q exists", how.WALDir)
	}
	made := err != nil
	dir, err := disk.OpenDir(how.DataDir, disk.DirOptions{WALDir: how.WALDir, Anew: true})
	if err != nil {
		return done, err
	}
	defer func() {
		if err = errors.Join(err, dir.Close()); err != nil {
			how.leaveNothing(before)
			if made {
				_ = os.Remove(how.DataDir)
			}
		}
	}()
	if how.State == nil {
		how.State = how.read
	}
	done = Restored{Member: who.Self, Cluster: who.Cluster}
	done.Revision, err = boot.Restore(disk.System, dir.Dir, boot.Restoration{
		Who: who, State: how.State, RevisionBump: how.RevisionBump, Limits: node.Limits{StoreBytes: toolBudget()},
	})
	return done, err
}

// leaveNothing removes what an attempt has made, beside what was there before.
func (how *Restoration) leaveNothing(before []os.DirEntry) {
	made, _ := os.ReadDir(how.DataDir)
	for _, e := range made {
		if e.Name() == "member" || !slices.ContainsFunc(before, func(b os.DirEntry) bool { return b.Name() == e.Name() }) {
			_ = os.RemoveAll(filepath.Join(how.DataDir, e.Name())) // what went wrong before is what matters
		}
	}
	if how.WALDir != "" {
		_ = os.RemoveAll(how.WALDir)
	}
}

// read makes the state of the backup that of the new cluster.
func (how *Restoration) read(begins offline.Beginning) (machine *statemachine.Machine, err error) {
	err = readBackup(how.Path, func(b *offline.Backup) error {
		if !how.SkipHashCheck {
			if err := b.Verify(); err != nil {
				return err
			}
		}
		machine, err = b.State(begins.Change)
		return err
	})
	return machine, err
}

// renewTokenKey replaces a key for tokens that was made of a backup, and that whoever has the
// backup could make, too, by one that nobody can make. False: the server closes, or has failed.
func (s *Server) renewTokenKey() bool {
	v := s.driver.View()
	on, revision := v.Auth()
	restored := on && bytes.HasPrefix(v.TokenKey(), []byte(offline.RestoredKeyPrefix))
	v.Release()
	return !restored || s.replaceTokenKey(revision)
}

// replaceTokenKey replaces the key that there was at a revision of users and roles. It returns true
// only once it has seen that the key was replaced.
func (s *Server) replaceTokenKey(revision uint64) bool {
	for {
		refused, err := s.proposeTokenKey(revision)
		// A member that is cut off must not go on proposing: others may have replaced the key long ago.
		v := s.awaitNewestView()
		if v == nil {
			return false
		}
		replaced := keyReplaced(v, revision)
		v.Release()
		switch {
		case replaced:
			return true
		case refused:
			s.watcher.Failed(fmt.Errorf("the restored cluster can't switch authentication on with a "+
				"new key for tokens: %w. Nothing was served. Restore the backup again", err))
			return false
		}
		s.log.Warn("failed to make a new key for tokens", zap.Error(err))
	}
}

// keyReplaced says whether authentication was switched off and on again since a revision of users
// and roles. Switching it off counts one revision, and switching it on none. So where it is off
// at a later revision than that, it was on again in between, and root has switched it off.
func keyReplaced(v *statemachine.View, since uint64) bool {
	on, revision := v.Auth()
	if on {
		return revision > since && !bytes.HasPrefix(v.TokenKey(), []byte(offline.RestoredKeyPrefix))
	}
	return revision > since+1
}

// awaitNewestView returns a linearized view, which the caller releases. Nil: the server closes, or
// has failed.
func (s *Server) awaitNewestView() *statemachine.View {
	for s.ctx.Err() == nil && !s.watcher.failed.Load() {
		got := s.driver.Wait(s.ctx, call.Need{Kind: call.Linearize})
		if got.Err == nil || errors.Is(got.Err, node.ErrStopped) {
			return got.View
		}
	}
	return nil
}

// proposeTokenKey switches authentication off and on again, as the key changes only so. Both
// requests are proposed in one turn. So they are one entry, and nobody sees authentication off.
// refused says that err is the state machine's answer to one of them.
//
// The first request is made as root, with a proof of the given revision. So it passes only where
// the second one can, which needs that user. And it is void once the key has been replaced: the
// pair of a member that comes late leaves the tokens valid that were made since.
func (s *Server) proposeTokenKey(revision uint64) (refused bool, _ error) {
	off := &pb.InternalRaftRequest{AuthDisable: &pb.AuthDisableRequest{}}
	on := &pb.InternalRaftRequest{
		AuthEnable:   &pb.AuthEnableRequest{},
		Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: newTokenKey()},
	}
	statemachine.Caller{User: statemachine.RootName, AuthRevision: revision}.Sign(off)
	statemachine.Itself.Sign(on)
	// After an early end Begin does not wait for the answers, and nobody reads them.
	var failure struct {
		err     error
		refused bool
	}
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout(&s.config))
	defer cancel()
	err := s.driver.Begin(ctx, func(m call.Replica, done func()) func() {
		left := 2
		note := func(a node.Applied, err error) {
			if failure.err == nil && err != nil {
				failure.err, failure.refused = err, a.Index != 0
			}
			if left--; left == 0 {
				done()
			}
		}
		rank := node.Rank{First: true, Owed: true}
		m.Propose(rank, off, note)
		m.Propose(rank, on, note)
		return nil
	})
	if err != nil {
		return false, err
	}
	return failure.refused, failure.err
}
