package actor

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/replicas"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

const backupClientID = client.ObserverIDs + 600

// backupClient ("archivist" in plans) streams snapshots from random members during the fault phase,
// and restores each complete one.
type backupClient struct {
	*client.Connection
	compactionRNG *prng.Source // see checkMidCompaction
	followsPlan   bool         // a plan dictates the backups
	// leaderless is when each member last lost its leader. It is never iterated.
	leaderless map[*cluster.Replica]int64
}

// addBackupClient adds one to some runs.
func addBackupClient(a *Actors) {
	if prng.New(a.Setup.Seed, "backups").Permille(350) {
		newBackupClient(a).scheduleNext()
	}
}

func newBackupClient(a *Actors) *backupClient {
	c := &client.Connection{Run: a.Clients, ID: backupClientID, Rand: a.World.Stream("archivist"), At: a.Replicas[0],
		Part: a.Part}
	a.ActAs(c, "archivist", client.RootUser, client.RootUser, client.StaffUser)
	b := &backupClient{Connection: c, compactionRNG: a.World.Stream("unfinished compactions"),
		leaderless: map[*cluster.Replica]int64{}}
	a.On.RoleChanged.Add(func(p *cluster.Process, s core.RaftState) {
		if s.Leader == 0 {
			b.leaderless[p.Replica] = a.Now()
		}
	})
	return b
}

func (c *backupClient) scheduleNext() {
	if c.followsPlan {
		return
	}
	c.Run.Pause(c.Rand.Duration(200*time.Millisecond, 8*time.Second), func() {
		if !c.Run.Settling() {
			c.SwitchEndpoint()
			c.takeBackup()
		}
	})
}

// backupDownload is a backup being received.
type backupDownload struct {
	*backupClient
	member    *cluster.Replica
	file      []byte
	lastChunk []byte // the checksum, once the backup is complete
	began     int64
	// acknowledged is the last entry that a client had seen succeed by then, or 0 if the member had
	// no leader.
	acknowledged uint64
}

// takeBackup streams a snapshot. The client stalls after some chunks.
func (c *backupClient) takeBackup() {
	download := &backupDownload{backupClient: c, member: c.At, began: c.Run.Now()}
	if p := c.At.Process; p != nil && p.Member.Status().Leader != 0 {
		for i := range c.Run.History {
			if o := &c.Run.History[i]; o.Outcome == observed.Succeeded {
				download.acknowledged = max(download.acknowledged, o.Index)
			}
		}
	}
	r := &pb.SnapshotRequest{}
	call := c.Prepare(c.Rand.Duration(time.Second, 20*time.Second), r, func(reply client.Reply) {
		c.Run.Checks.Saving = nil
		if client.Is[*pb.SnapshotResponse](reply.Value) {
			download.restore()
		}
		c.scheduleNext()
	})
	call.Hears = func(m proto.Message) {
		download.file, download.lastChunk = append(download.file, download.lastChunk...), bytes.Clone(m.(*pb.SnapshotResponse).GetBlob())
		if c.Rand.Permille(500) {
			call.Link.StallFor(c.Rand.Duration(0, 400*time.Millisecond))
		}
	}
	c.Run.Checks.Saving = c.At
	call.Planned(r)
	call.Dispatch()
}

// restore restores a complete backup, and records its state for the final checks.
func (d *backupDownload) restore() {
	run := d.Run
	fail := func(problem string, detail any) {
		run.Failf("what a backup restores is one state of the log", "%s of %d bytes that %s has sent %s: %v", "the backup", len(d.file), d.member.Name, problem, detail)
	}
	if sum := sha256.Sum256(d.file); !bytes.Equal(sum[:], d.lastChunk) {
		fail("ends with a wrong checksum", fmt.Sprintf("%x", d.lastChunk))
		return
	}
	m, err := importFile(d.file, func(imported *statemachine.Imported) error {
		imported.Auth.TokenKey = []byte("another")
		return nil
	})
	if err != nil {
		fail("can't be restored", err)
		return
	}
	v := m.Published()
	b := &replicas.Backup{Client: d.ID, Revision: v.Revision(), CompactRevision: v.CompactRevision(), Alarms: len(v.Alarms())}
	b.Index, _ = v.Applied()
	if b.Index < d.acknowledged && d.leaderless[d.member] < d.began {
		run.Failf("a snapshot from a member with a leader has all acknowledged writes",
			"%s has sent the state after entry %d, but entry %d was acknowledged before the call",
			d.member.Name, b.Index, d.acknowledged)
	}
	b.AuthEnabled, b.AuthRevision = v.Auth()
	v.Leases(func(l logentry.Lease) bool {
		b.Leases = append(b.Leases, l.ID)
		return true
	})
	b.Hash, _, err = v.HashKV(0)
	if err != nil {
		fail("has no hash of its newest revision", err)
		return
	}
	run.Story.Say("client %d has a backup of %s: entry %d, revision %d", d.ID, d.member.Name, b.Index, b.Revision)
	run.Counts.Backups++
	i, _ := slices.BinarySearchFunc(run.Backups, b, func(a, b *replicas.Backup) int { return int(a.Index) - int(b.Index) })
	run.Backups = slices.Insert(run.Backups, i, b)
	d.checkMidCompaction(v)
}
