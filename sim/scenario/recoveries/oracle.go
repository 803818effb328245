package recoveries

import (
	"path/filepath"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/recovery"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/statemachine"
)

const (
	invariantOnce    = "a recovery acts once"
	invariantRefuses = "a recovery acts only if that is safe"
	invariantSingle  = "a recovered cluster is the only one that accepts writes"
	invariantKept    = "a recovery keeps what its source has"
	invariantAside   = "a recovery deletes nothing"
	invariantResumes = "an interrupted recovery is resumed"
)

// oracle knows what the clients were told, and what the operator has asked for.
type oracle struct {
	// clusters has the ids of all clusters so far, oldest first.
	clusters []uint64
	// acked has the writes that the newest cluster must have.
	acked []write
	// highest is the highest acknowledged revision, and floor that of the earlier clusters.
	highest, floor int64
	// due is the recovery that may found a cluster, or nil. forbidden says why none may yet.
	due       *recovery.Setting
	forbidden string
	// onFounding, unless nil, is called once the new cluster's first member runs.
	onFounding func(founder *machine)
	// The maps are by machine, and never iterated. oldLogs has the logs that must be set aside.
	asked   map[*machine]bool
	oldLogs map[*machine]oldLog
}

type write struct {
	key      string
	revision int64
}

type oldLog struct {
	cluster uint64
	end     wal.LogEnd
	// committed is the last revision that the member knows to be committed.
	committed int64
	recovery  string
}

func (o *oracle) newest() uint64 { return o.clusters[len(o.clusters)-1] }

func (d *drill) acknowledged(p *process, key string, revision int64) {
	d.require(p.identity.Cluster == d.newest(), invariantSingle,
		"%s acknowledges a write in cluster %x, which %x has replaced", p.name, p.identity.Cluster,
		d.newest())
	d.require(revision > d.floor, check.InvariantNoReuse,
		"%s acknowledges revision %d, although an earlier cluster had %d", p.name, revision, d.floor)
	d.acked = append(d.acked, write{key, revision})
	d.highest = max(d.highest, revision)
}

// published notes what a recovering member has, independently of its report.
func (d *drill) published(p *process) {
	if p.surveyed {
		return
	}
	p.surveyed = true
	d.asked[p.machine] = d.due != nil && p.setting == d.due
	delete(d.oldLogs, p.machine)
	if log, found := p.readLog(p.flags.DataDir, p.flags.WALDir); found {
		log.recovery = p.setting.Name
		d.oldLogs[p.machine] = log
	}
}

func (p *process) readLog(dataDir, walDir string) (log oldLog, found bool) {
	tree := p.host.Tree()
	paths, err := datadir.Locate(tree, dataDir, walDir)
	if err != nil {
		return log, false
	}
	data := boot.Data(tree, dataDir, walDir, paths.Log, paths.Snapshots, p)
	summary, err := wal.Verify(data.Log)
	if err != nil || summary.LastIndex == 0 {
		return log, false
	}
	held, err := data.Read(true, offline.Others{})
	if err != nil {
		return log, false
	}
	defer held.Close()
	return oldLog{cluster: summary.Identity.Cluster, end: summary.End(),
		committed: held.Revision}, true
}

// opened judges a member that has just started.
func (d *drill) opened(p *process) {
	id := p.identity.Cluster
	if !slices.Contains(d.clusters, id) {
		d.clusters = append(d.clusters, id)
		if len(d.clusters) > 1 {
			d.judgeFounding(p)
		}
	}
	old, had := d.oldLogs[p.machine]
	delete(d.oldLogs, p.machine)
	if had && old.cluster != id {
		name, walDir := datadir.RecoveredPrefix+old.recovery, ""
		if p.flags.WALDir != "" {
			walDir = filepath.Join(p.flags.WALDir, name)
		}
		kept, _ := p.readLog(filepath.Join(p.flags.DataDir, name), walDir)
		d.require(kept.end == old.end, invariantAside, "%s had %+v, and keeps %+v", p.name, old, kept)
	}
}

func (d *drill) judgeFounding(p *process) {
	d.say("%s founds cluster %x", p.name, p.identity.Cluster)
	s := d.due
	d.due = nil
	d.require(s != nil, invariantOnce, "%s founds another cluster", p.name)
	d.require(d.forbidden == "", invariantRefuses, "%s founds a cluster, although %s", p.name,
		d.forbidden)
	if d.checks.Failure != nil {
		return
	}
	owed, survivors := int64(0), 0
	if s.Source == recovery.File {
		owed = d.fileRevision
	} else if d.bucket != nil {
		owed = d.uploaded(s.Series)
	}
	for _, m := range d.machines {
		if s.Members != nil && !slices.Contains(s.Members, m.name) {
			continue
		}
		d.require(d.asked[m], invariantRefuses, "%s founds a cluster without %s", p.name, m.name)
		old, hasData := d.oldLogs[m]
		d.require(!hasData || m == p.machine || m.hasPledged(s),
			invariantSingle, "%s founds a cluster, but %s can still start the old one", p.name, m.name)
		if hasData && s.Source == recovery.Survivors {
			survivors++
			owed = max(owed, old.committed)
		}
	}
	if 2*survivors > len(d.machines) {
		owed = d.highest
	}
	v := p.member.AcquireView()
	defer v.Release()
	d.acked = slices.DeleteFunc(d.acked, func(w write) bool { return w.revision > owed })
	d.requireWrites(p, v)
	d.floor = d.highest
	if d.onFounding != nil {
		d.onFounding(p.machine)
	}
}

func (m *machine) hasPledged(s *recovery.Setting) bool {
	note, _ := m.host.Tree().Read(filepath.Join(m.flags.DataDir, datadir.MemberName,
		datadir.RecoveriesName)) // it may be missing
	return strings.Contains(note, "pledged "+s.Name)
}

func (d *drill) requireWrites(p *process, v *statemachine.View) {
	for _, w := range d.acked {
		found, err := v.Range(&pb.RangeRequest{Key: []byte(w.key)})
		d.require(err == nil && found.Len() == 1, invariantKept,
			"%s lacks the write of revision %d (error %v)", p.name, w.revision, err)
	}
}

// requireAllWrites requires that each member catches up with every write that it owes.
func (d *drill) requireAllWrites(when string) {
	d.awaitHealth(when)
	d.writing = false
	for _, m := range d.machines {
		if !m.on {
			continue
		}
		d.await(m.name+" to catch up "+when, func() bool {
			if !m.serves() {
				return false
			}
			v := m.process.member.AcquireView()
			defer v.Release()
			current := v.Revision() >= d.highest
			if current {
				d.requireWrites(m.process, v)
			}
			return current
		})
	}
	d.writing = true
}
