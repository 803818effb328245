package offline

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/statemachine"
)

// NewCluster is a cluster that begins with the state of another one.
type NewCluster struct {
	ID      uint64
	Members []node.Peer
	// RevisionBump, unless 0, has it begin that many revisions later, with all before compacted. So
	// clients that have seen revisions of after the backup start over.
	RevisionBump uint64
}

// Beginning is what a state goes through to become that of a new cluster.
type Beginning struct {
	// Change is for backup.File.Import.
	Change func(*statemachine.Imported) error
	// TokenKey is what tokens are signed with at first, where authentication is switched on after
	// that.
	TokenKey func(*statemachine.View) string
	// Refound is Change for a state that is made already, with its large values where Outside says.
	Refound func(*statemachine.Machine)
	Outside statemachine.Outside
}

// Beginning is that of the cluster, for a machine that keeps its large values so.
func (c *NewCluster) Beginning(outside statemachine.Outside) Beginning {
	return Beginning{
		Change: func(state *statemachine.Imported) error {
			BeginWith(state, c.Members)
			state.Outside = outside
			if c.RevisionBump > 0 {
				state.Revision += int64(c.RevisionBump)
				state.Compacted = state.Revision
			}
			if state.Auth.Enabled {
				state.Auth.TokenKey = restoredTokenKey(c.ID, func(yield func(name, hash []byte) bool) {
					for _, u := range state.Auth.Users {
						yield(u.GetName(), u.GetPassword())
					}
				})
			}
			return nil
		},
		TokenKey: c.tokenKey,
		Refound:  c.resetCluster,
		Outside:  outside,
	}
}

func (c *NewCluster) tokenKey(v *statemachine.View) string {
	return string(restoredTokenKey(c.ID, func(yield func(name, hash []byte) bool) {
		for _, name := range v.Users() {
			hash, _ := v.PasswordHash(name)
			yield([]byte(name), hash)
		}
	}))
}

func (c *NewCluster) resetCluster(machine *statemachine.Machine) {
	var initial statemachine.Imported
	BeginWith(&initial, c.Members)
	machine.Refound(initial.Members, initial.ConfState)
	machine.Rebase(initial.Index, initial.Term)
	machine.Disown([]byte(c.tokenKey(machine.Publish())))
	machine.SkipRevisions(int64(c.RevisionBump))
}

// Backup is a backup, or the database of an etcd that does not run.
type Backup struct {
	In   io.ReaderAt
	Size int64
	Path string // what people call it
}

// ErrNoHash is returned for a file without a hash at its end, such as one that was copied from a
// data directory.
var ErrNoHash = errors.New("snapshot missing hash but --skip-hash-check=false")

// Verify compares the file with the hash at its end.
func (b *Backup) Verify() error {
	if !backup.HasHash(b.Size) {
		return ErrNoHash
	}
	return backup.Verify(b.In, b.Size)
}

// Read has read look at what is in the file.
func (b *Backup) Read(read func(*backup.File) error) error {
	size := b.Size
	if backup.HasHash(size) {
		size -= sha256.Size
	}
	db, err := backup.Open(b.In, size)
	if err == nil {
		err = read(db)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", b.Path, err)
	}
	return nil
}

// State returns the state in the file, changed by change.
func (b *Backup) State(change func(*statemachine.Imported) error) (machine *statemachine.Machine, err error) {
	err = b.Read(func(f *backup.File) (err error) {
		machine, err = f.Import(change)
		return err
	})
	return machine, err
}

// restoredTokenKey is the key with which the members of a restored cluster sign tokens at first.
// All of them must have the same one, and they have nothing in common but the backup. So who has
// the backup could make the key, too. That is why a member replaces it before it serves clients.
func restoredTokenKey(cluster uint64, users iter.Seq2[[]byte, []byte]) []byte {
	h := hmac.New(sha256.New, fmt.Appendf(nil, "detcd cluster %x", cluster))
	for name, hash := range users {
		fmt.Fprintf(h, "%q %q\n", name, hash)
	}
	return hex.AppendEncode([]byte(node.RestoredKeyPrefix), h.Sum(nil))
}
