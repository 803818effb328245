package offline

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// NewCluster describes a cluster that is restored from another cluster's state.
type NewCluster struct {
	ID      uint64
	Members []core.Peer
	Revisions
}

// RestoreHooks holds the hooks that turn a restored state into a new cluster's initial state.
type RestoreHooks struct {
	// Change is passed to etcddb.File.Import.
	Change func(*statemachine.Imported) error
	// RecoverAsNew is Change for a state that is already built, with its large values in External.
	RecoverAsNew func(*statemachine.Machine)
	External     store.External

	// check, unless nil, is called before RecoverAsNew.
	check func(*statemachine.Machine) error
}

// RestoreHooks returns the cluster's restore hooks. Large values are stored in outside.
func (c *NewCluster) RestoreHooks(outside store.External) RestoreHooks {
	return RestoreHooks{
		Change: func(state *statemachine.Imported) error {
			SetInitialState(state, c.Members)
			state.External = outside
			skip, err := c.skip(state.Revision)
			if err != nil {
				return err
			}
			if skip > 0 {
				state.Revision += skip
				state.Compacted = state.Revision
			}
			if state.Auth.Enabled {
				state.Auth.TokenKey = []byte(statemachine.RestoredTokenKey)
			}
			return nil
		},
		RecoverAsNew: c.resetCluster,
		External:     outside,
		check: func(m *statemachine.Machine) error {
			_, err := c.skip(m.Revision())
			return err
		},
	}
}

func (c *NewCluster) resetCluster(machine *statemachine.Machine) {
	var initial statemachine.Imported
	SetInitialState(&initial, c.Members)
	machine.RecoverAsNew(initial.Members, initial.ConfState)
	machine.Rebase(initial.Index, initial.Term)
	machine.ResetClusterIdentity()
	skip, _ := c.skip(machine.Revision()) // RestoreHooks.check reports the error
	machine.SkipRevisions(skip)
}

// Backup is a snapshot file, or the database file of a stopped etcd.
type Backup struct {
	In   io.ReaderAt
	Size int64
	Path string // for error messages
}

// ErrNoHash is returned for a file without a trailing hash, such as one copied from a data
// directory.
var ErrNoHash = errors.New("snapshot missing hash but --skip-hash-check=false")

// Verify checks the file against its trailing hash.
func (b *Backup) Verify() error {
	if other := b.otherFormat(); other != "" {
		return fmt.Errorf("%w: %s", ErrNoHash, other)
	}
	if !etcddb.HasHash(b.Size) {
		return ErrNoHash
	}
	return etcddb.Verify(b.In, b.Size)
}

// otherFormat describes a file that is no database, and what to do with it. It returns "" for any
// other file. Backup jobs often compress or encrypt their snapshots.
func (b *Backup) otherFormat() string {
	head := make([]byte, 64)
	n, _ := b.In.ReadAt(head, 0) // a later read reports the error
	begins := func(magic string) bool { return strings.HasPrefix(string(head[:n]), magic) }
	switch {
	case b.Size == 0:
		return "the file is empty"
	case begins("\x1f\x8b"):
		return "the file is compressed; unpack it with gunzip"
	case begins("\x28\xb5\x2f\xfd"):
		return "the file is compressed; unpack it with unzstd"
	case begins("age-encryption.org/"), begins("-----BEGIN AGE ENCRYPTED FILE"):
		return "the file is encrypted; decrypt it with age --decrypt"
	}
	return ""
}

// Read opens the file and passes it to read.
func (b *Backup) Read(read func(*etcddb.File) error) error {
	if other := b.otherFormat(); other != "" {
		return fmt.Errorf("%s: %s", b.Path, other)
	}
	size := b.Size
	if etcddb.HasHash(size) {
		size -= sha256.Size
	}
	db, err := etcddb.Open(b.In, size)
	if err == nil {
		err = read(db)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", b.Path, err)
	}
	return nil
}

// State imports the file's state, as modified by change.
func (b *Backup) State(change func(*statemachine.Imported) error) (machine *statemachine.Machine, err error) {
	err = b.Read(func(f *etcddb.File) (err error) {
		machine, err = f.Import(change)
		return err
	})
	return machine, err
}
