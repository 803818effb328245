package sim

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// archivistID is its number as a client.
const archivistID = observerIDs + 600

// archivist takes backups while there is trouble, piece by piece, from any member. It makes a state of each that comes to its end.
type archivist struct {
	*connection
	half    *prng.Source // see midway
	follows bool         // a plan tells when it takes one
}

// addArchivist adds one to some of the runs.
func (r *Run) addArchivist() {
	if prng.New(r.setup.Seed, "backups").Permille(350) {
		r.newArchivist().rest()
	}
}

func (r *Run) newArchivist() *archivist {
	c := &connection{run: r, id: archivistID, chance: r.world.Stream("archivist"), at: r.seats[0],
		part: r.adding}
	r.actAs(c, "archivist", rootUser, rootUser, staffUser)
	return &archivist{connection: c, half: r.world.Stream("unfinished compactions")}
}

func (a *archivist) rest() {
	if a.follows {
		return
	}
	a.run.world.After(a.chance.Duration(200*time.Millisecond, 8*time.Second), world.Client, func() {
		if !a.run.settling() {
			a.move()
			a.take()
		}
	})
}

// taking is a backup on its way.
type taking struct {
	*archivist
	to   *seat
	file []byte
	last []byte // the last piece
}

// take has a member send a backup. Some pieces follow when those before have come to the client.
func (a *archivist) take() {
	t := &taking{archivist: a, to: a.at}
	r := &pb.SnapshotRequest{}
	e := a.visitor(a.chance.Duration(time.Second, 20*time.Second), r, func(p reply) {
		if is[*pb.SnapshotResponse](p.value) {
			t.restore()
		}
		a.rest()
	})
	e.hears = func(m proto.Message) {
		t.file, t.last = append(t.file, t.last...), bytes.Clone(m.(*pb.SnapshotResponse).GetBlob())
		if a.chance.Permille(500) {
			e.link.stallFor(a.chance.Duration(0, 400*time.Millisecond))
		}
	}
	e.planned(r)
	e.setOut()
}

// restore makes a state of a whole backup, and notes what it is like.
func (t *taking) restore() {
	run := t.run
	broken := func(what string, about any) {
		run.fail(&Failure{Promise: "what a backup restores is one state of the log", Story: fmt.Sprintf("%s of %d bytes that %s has sent %s: %v", "the backup", len(t.file), t.to.name, what, about)})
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
	b := &replicas.Backup{Client: t.id, Revision: v.Revision(), CompactRevision: v.CompactRevision(), Alarms: len(v.Alarms())}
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
	run.story.say("client %d has a backup of %s: entry %d, revision %d", t.id, t.to.name, b.Index, b.Revision)
	run.counts.Backups++
	at, _ := slices.BinarySearchFunc(run.backups, b, func(a, b *replicas.Backup) int { return int(a.Index) - int(b.Index) })
	run.backups = slices.Insert(run.backups, at, b)
	t.midway(v)
}
