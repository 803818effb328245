package actor

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// archivistID is its number as a client.
const archivistID = client.ObserverIDs + 600

// archivist takes backups while there is trouble, piece by piece, from any member. It makes a state of each that comes to its end.
type archivist struct {
	*client.Connection
	half    *prng.Source // see midway
	follows bool         // a plan tells when it takes one
}

// addArchivist adds one to some of the runs.
func addArchivist(r *Actors) {
	if prng.New(r.Setup.Seed, "backups").Permille(350) {
		newArchivist(r).rest()
	}
}

func newArchivist(r *Actors) *archivist {
	c := &client.Connection{Run: r.Clients, ID: archivistID, Chance: r.World.Stream("archivist"), At: r.Seats[0],
		Part: r.Part}
	r.ActAs(c, "archivist", client.RootUser, client.RootUser, client.StaffUser)
	return &archivist{Connection: c, half: r.World.Stream("unfinished compactions")}
}

func (a *archivist) rest() {
	if a.follows {
		return
	}
	a.Run.World.After(a.Chance.Duration(200*time.Millisecond, 8*time.Second), world.Client, func() {
		if !a.Run.Settling() {
			a.Move()
			a.take()
		}
	})
}

// taking is a backup on its way.
type taking struct {
	*archivist
	to   *cluster.Seat
	file []byte
	last []byte // the last piece
}

// take has a member send a backup. Some pieces follow when those before have come to the client.
func (a *archivist) take() {
	t := &taking{archivist: a, to: a.At}
	r := &pb.SnapshotRequest{}
	e := a.Prepare(a.Chance.Duration(time.Second, 20*time.Second), r, func(p client.Reply) {
		if client.Is[*pb.SnapshotResponse](p.Value) {
			t.restore()
		}
		a.rest()
	})
	e.Hears = func(m proto.Message) {
		t.file, t.last = append(t.file, t.last...), bytes.Clone(m.(*pb.SnapshotResponse).GetBlob())
		if a.Chance.Permille(500) {
			e.Link.StallFor(a.Chance.Duration(0, 400*time.Millisecond))
		}
	}
	e.Planned(r)
	e.SetOut()
}

// restore makes a state of a whole backup, and notes what it is like.
func (t *taking) restore() {
	run := t.Run
	broken := func(what string, about any) {
		run.Failf("what a backup restores is one state of the log", "%s of %d bytes that %s has sent %s: %v", "the backup", len(t.file), t.to.Name, what, about)
	}
	if sum := sha256.Sum256(t.file); !bytes.Equal(sum[:], t.last) {
		broken("ends with another hash than its own", fmt.Sprintf("%x", t.last))
		return
	}
	m, err := importFile(t.file, func(with *statemachine.Imported) error {
		with.Auth.TokenKey = []byte("another")
		return nil
	})
	if err != nil {
		broken("can't be restored", err)
		return
	}
	v := m.Published()
	b := &replicas.Backup{Client: t.ID, Revision: v.Revision(), CompactRevision: v.CompactRevision(), Alarms: len(v.Alarms())}
	b.Index, _ = v.Applied()
	b.AuthEnabled, b.AuthRevision = v.Auth()
	v.Leases(func(l statemachine.Lease) bool {
		b.Leases = append(b.Leases, l.ID)
		return true
	})
	if b.Hash, _, err = v.HashKV(0); err != nil {
		broken("has no hash of its newest revision", err)
		return
	}
	run.Story.Say("client %d has a backup of %s: entry %d, revision %d", t.ID, t.to.Name, b.Index, b.Revision)
	run.Counts.Backups++
	at, _ := slices.BinarySearchFunc(run.Backups, b, func(a, b *replicas.Backup) int { return int(a.Index) - int(b.Index) })
	run.Backups = slices.Insert(run.Backups, at, b)
	t.midway(v)
}
