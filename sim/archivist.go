package sim

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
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
	to     *seat
	asks   *errand
	member *node.Member
	from   *call.Snapshot
	file   []byte
	last   []byte // the last piece
	done   func()
}

// take has a member send a backup.
func (a *archivist) take() {
	t := &taking{archivist: a, to: a.at}
	r := &pb.SnapshotRequest{}
	t.asks = a.visitor(a.chance.Duration(time.Second, 20*time.Second), func(m *node.Member, done func(any, uint64)) func() {
		in := a.enter(m, r)
		call.Do(in.gate, m, in.who, &call.OpenSnapshot, r, func(s *call.Snapshot, _ *call.Outcome, err error) {
			if in.over(err); err != nil {
				done(err, uint64(len(err.Error())))
				return
			}
			t.member, t.from = m, s
			t.done = func() {
				if err := s.Err(); err != nil { // a value is damaged on this member's disk
					done(err, uint64(len(err.Error())))
					return
				}
				done(t.file, uint64(len(t.file)))
			}
			t.read()
		})
		return func() {
			if t.from != nil {
				t.from.Close()
			}
		}
	}, func(p reply) {
		if _, whole := p.value.([]byte); whole {
			t.restore()
		}
		a.rest()
	})
	t.asks.saysTo(pb.Maintenance_Snapshot_FullMethodName, r).planned(r)
	t.asks.setOut()
}

// read takes some pieces from the member, in a turn. Others follow when these have come to the client.
func (t *taking) read() {
	for range 1 + t.chance.Intn(3) {
		piece := t.from.Next()
		if piece == nil {
			if need, waits := t.from.Await(); waits {
				t.member.AwaitValue(need.Value, func() { t.asks.goOn(0, t.read) })
			} else {
				t.done()
			}
			return
		}
		t.asks.part(piece)
		t.file, t.last = append(t.file, t.last...), bytes.Clone(piece.GetBlob())
	}
	t.asks.goOn(t.chance.Duration(0, 400*time.Millisecond), t.read)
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
