// Package recoveries runs --recover on a small cluster of its own, through disasters, an operator's
// mistakes, crashes and power losses.
//
// A recovery changes the cluster id and the member ids, which package cluster holds constant. So
// this package has its own machines, which are known by name.
//
// Concurrency: all code runs on the simulator's goroutine, or in coroutines of it.
package recoveries

import (
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// drill is the machines, and what their clients and operator know.
type drill struct {
	checks   *check.Checks
	world    *world.World
	rng      *prng.Source
	machines []*machine
	// bucket is nil without continuous backup.
	bucket *world.Bucket
	// file is a snapshot file, with the writes up to fileRevision.
	file         []byte
	fileRevision int64

	// crashes enables crashes during starts, and writing the clients.
	crashes, writing bool
	oracle
}

// Play runs one drill, and reports its failure to c.
func Play(c *check.Checks) {
	rng := c.World.Stream("recoveries")
	d := &drill{checks: c, world: world.New(rng.Uint64(), nil), rng: rng, writing: true}
	if rng.Permille(600) {
		d.bucket = d.world.NewBucket()
	}
	for i := range []int{1, 2, 3, 3, 3, 3, 5}[rng.Intn(7)] {
		d.machines = append(d.machines, newMachine(d, i))
	}
	for _, m := range d.machines {
		m.flags.InitialCluster = initialCluster(d.machines)
		m.restart()
	}
	d.write()
	d.awaitHealth("after the bootstrap")
	for i := range 1 + rng.Intn(2) {
		if c.Failure == nil {
			d.recoverOnce(fmt.Sprint("r", i))
		}
	}
	if c.Failure == nil {
		d.loseAllAgain()
		skips.RecoveryDrill.Pass(&c.Counts)
	}
	for _, m := range d.machines {
		m.powerOff()
	}
	c.World.Note(world.Judged, 0, d.world.Fingerprint(), 0)
}

func initialCluster(machines []*machine) string {
	var all []string
	for _, m := range machines {
		all = append(all, m.name+"="+m.url())
	}
	return strings.Join(all, ",")
}

func (d *drill) say(format string, args ...any) {
	d.checks.Story.Say("in the recovery drill, at %.3fs, %s", d.world.Now().Seconds(),
		fmt.Sprintf(format, args...))
}

func (d *drill) require(ok bool, invariant, format string, args ...any) {
	if !ok {
		d.checks.Fail(&cluster.Failure{Invariant: invariant,
			Message: "in the recovery drill, " + fmt.Sprintf(format, args...)})
	}
}

// advance runs events for at most limit, and reports whether done, which may be nil, then holds.
func (d *drill) advance(limit time.Duration, done func() bool) bool {
	const step = 100 * time.Millisecond
	for end := d.world.Now() + limit; d.checks.Failure == nil && d.world.Now() < end; {
		if done != nil && done() {
			return true
		}
		for until := d.world.Now() + step; d.checks.Failure == nil && d.world.Step(until); {
		}
	}
	return false
}

func (d *drill) pause(limit time.Duration) { d.advance(d.rng.Duration(0, limit), nil) }

// patience is how long an operator waits for a cluster without faults.
const patience = 2 * time.Minute

func (d *drill) await(what string, done func() bool) {
	if !d.advance(patience, done) {
		var states []string
		for _, m := range d.machines {
			states = append(states, m.describe())
		}
		d.require(false, invariantResumes, "waited in vain for %s: %s", what,
			strings.Join(states, "; "))
	}
}

// awaitHealth waits until all machines that are on are voters of the newest cluster.
func (d *drill) awaitHealth(when string) {
	acked := len(d.acked)
	d.await("a healthy cluster "+when, func() bool {
		return len(d.acked) > acked && !slices.ContainsFunc(d.machines, func(m *machine) bool {
			return m.on && (!m.serves() || m.process.identity.Cluster != d.newest())
		})
	})
}

// write sends puts of new keys to random members, until the drill ends.
func (d *drill) write() {
	d.world.After(d.rng.Duration(0, 400*time.Millisecond), world.Client, d.write)
	m := d.machines[d.rng.Intn(len(d.machines))]
	if !d.writing || !m.serves() {
		return
	}
	p, key := m.process, fmt.Sprint("k", int64(d.world.Now()))
	put := &pb.PutRequest{Key: []byte(key), Value: make([]byte, d.rng.Intn(300))}
	m.host.Do(0, world.Request, func() {
		p.member.Propose(core.Priority{}, &pb.InternalRaftRequest{Put: put},
			func(applied core.Applied, err error) {
				if resp, ok := applied.Response.(*pb.PutResponse); ok && err == nil {
					d.acknowledged(p, key, resp.GetHeader().GetRevision())
				}
			})
	})
}

// leader returns a serving process that leads the newest cluster, or nil.
func (d *drill) leader() *process {
	for _, m := range d.machines {
		if m.serves() && m.process.identity.Cluster == d.newest() &&
			m.process.member.Status().Leader == m.process.identity.Self {
			return m.process
		}
	}
	return nil
}

// shuffled returns the machines in a random order.
func (d *drill) shuffled() []*machine {
	all := slices.Clone(d.machines)
	d.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}
