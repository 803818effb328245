package backups

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/netio/server/capacity"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// State is a backup's keys and leases, with the revision history that it has. It takes about a
// member's memory, and keeps large values in temporary files.
type State struct {
	view *statemachine.View
	free func()
}

// Load rebuilds the state at a target from a bucket, and returns the point that it has reached.
func (s *Source) Load(url string, target offline.RecoveryTarget,
	stderr io.Writer) (*State, archive.Point, error) {
	var reached archive.Point
	state, err := load(func(outside store.External) (m *statemachine.Machine, err error) {
		err = s.WithSeries(url, target, stderr, func(b Bucket, series *archive.Catalog) error {
			target := b.Resolve(series, target)
			return b.Restore(series, func(series *archive.Catalog) (err error) {
				uploaded, stop := WithProgress(b, series)
				defer stop()
				m, reached, err = uploaded.StateAt(target, outside)
				return err
			})
		})
		return m, err
	})
	return state, reached, err
}

// LoadFile reads a snapshot file of detcd or etcd.
func LoadFile(path string, skipHashCheck bool) (*State, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return nil, fmt.Errorf("%s is a directory without backups: pass the members' --backup-to, "+
			"or a snapshot file", path)
	}
	state, err := load(func(outside store.External) (*statemachine.Machine, error) {
		return offlinedir.LoadBackup(path, skipHashCheck, outside)
	})
	if errors.Is(err, offline.ErrNoHash) {
		err = fmt.Errorf("%s has no SHA-256. If it is a copy of etcd's member/snap/db, add "+
			"--skip-hash-check. A saved snapshot is truncated: use another copy", path)
	}
	return state, err
}

func load(build func(store.External) (*statemachine.Machine, error)) (*State, error) {
	outside, free, err := scratchValues()
	if err != nil {
		return nil, err
	}
	machine, err := build(outside)
	if err != nil {
		free()
		return nil, err
	}
	return &State{machine.Publish(), free}, nil
}

// scratchValues prepares the process for holding a member's state.
func scratchValues() (store.External, func(), error) {
	capacity.NewMemory(0, 0, zap.NewNop()) // keeps the heap below the container's memory limit
	return offlinedir.ScratchValues()
}

// Close frees the temporary files.
func (s *State) Close() { s.free() }

// Revisions returns the bounds of the revision history.
func (s *State) Revisions() (oldest, newest int64) {
	return max(s.view.ReadableFrom(), 1), s.view.Revision()
}

// LeaseTTL returns the granted TTL of a lease, or 0 if there is no such lease.
func (s *State) LeaseTTL(id int64) int64 {
	lease, _ := s.view.Lease(id)
	return lease.TTL
}

// pageBytes bounds the values that KeysAt loads at once.
const pageBytes = 4 << 20

// KeysAt yields a range at a revision, in key order, with the errors of clientv3. It stops after an
// error. The keys and values are valid until Close.
func (s *State) KeysAt(key, end string, revision int64) iter.Seq2[*mvccpb.KeyValue, error] {
	return func(yield func(*mvccpb.KeyValue, error) bool) {
		request := &pb.RangeRequest{Key: []byte(key), RangeEnd: []byte(end), Revision: revision}
		for {
			page, err := s.view.RangePart(request, pageBytes)
			if err == nil {
				err = page.Load()
			}
			if err != nil {
				yield(nil, rpctypes.Error(err))
				return
			}
			for i := range page.Len() {
				if !yield(page.KeyValue(i), nil) {
					return
				}
			}
			if !page.More {
				return
			}
			request.Key = slices.Concat(page.KeyValue(page.Len()-1).Key, []byte{0})
		}
	}
}
