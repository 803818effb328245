package life

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/stock"
	"github.com/detcd/detcd/statemachine"
)

// What an operator in a hurry does to a member.

// haste is one such thing. The member does not run when it is done.
type haste struct {
	what  string
	do    func(m *machine)
	in    int // which clusters
	often int
}

const (
	anywhere  = iota
	onlyAlone // nobody else has anything that is lost
	ofThree   // it takes other members to get over it
	running   // the member still runs then
)

var hastes = []haste{
	{"is started again", func(*machine) {}, anywhere, 2},
	{"is given another --wal-dir, or none", (*machine).mistakeLog, anywhere, 2},
	{"has its log moved", (*machine).moveLog, anywhere, 2},
	{"has its data directory moved, and starts with the old path", (*machine).moveData, ofThree, 2},
	{"has nothing but member/ moved elsewhere", (*machine).moveMember, anywhere, 2},
	{"has something removed", (*machine).remove, ofThree, 4},
	{"has its notes removed", (*machine).removeNote, anywhere, 2},
	{"has a note cut short", (*machine).cutNote, anywhere, 2},
	{"has a damaged byte in its log", (*machine).damageLog, running, 3},
	{"gives way to stock etcd for a moment", (*machine).tryEtcd, anywhere, 2},
	{"is copied while it runs, and goes on from the copy", (*machine).goOnFromCopy, onlyAlone, 3},
	{"goes on alone, as the others are lost", (*machine).goOnAlone, ofThree, 3},
	{"gives a backup, from which all members begin anew", (*machine).restoreAll, running, 2},
	{"gives its data to stock etcd, from which all members begin anew", (*machine).goThroughEtcd, running, 2},
	{"has its files moved or deleted while it runs", (*machine).loseHome, running, 3},
}

// hurry does something to a member, or to some of them one after the other.
func (l *life) hurry() {
	m := l.machines[l.Chance.Intn(len(l.machines))]
	var weights []int
	for _, h := range hastes {
		if h.in == onlyAlone && len(l.machines) > 1 || h.in == ofThree && len(l.machines) == 1 {
			h.often = 0
		}
		weights = append(weights, h.often)
	}
	h := hastes[l.Chance.Weighted(weights)]
	l.did = fmt.Sprintf("%s %s", m.name, h.what)
	l.Say("%s", l.did)
	l.pause(0, 2*time.Second) // clients write
	if h.in != onlyAlone && h.in != running {
		m.stop(l.Chance.Permille(300))
	}
	m.flags.RepairFromPeers = m.flags.RepairFromPeers && l.Chance.Permille(300) // at times it is forgotten
	h.do(m)
	if l.Chance.Permille(300) {
		l.pause(0, 3*time.Second)
	}
}

// logDir is where the member's log is, and its snapshots are beside its notes.
func (m *machine) logDir() string {
	if m.flags.WALDir != "" {
		if log, ok := datadir.FindLog(m.tree, m.flags.WALDir); ok {
			return log
		}
		return filepath.Join(m.flags.WALDir, datadir.LogName)
	}
	return m.member(datadir.LogName)
}

func (m *machine) member(name string) string {
	return filepath.Join(m.flags.DataDir, datadir.MemberName, name)
}

// fresh is a path where there is nothing yet.
func (m *machine) fresh(name string) string {
	m.restored++
	return fmt.Sprintf("%s%s%d", root, name, m.restored)
}

func (m *machine) mistakeLog() {
	if m.flags.WALDir != "" {
		m.flags.WALDir = ""
	} else {
		m.flags.WALDir = m.fresh("another")
	}
}

func (m *machine) moveLog() {
	from, to := m.logDir(), m.fresh("moved")
	if !m.tree.isDir(from) {
		return
	}
	at := to
	if m.life.Chance.Permille(500) {
		at = filepath.Join(to, datadir.LogName)
	}
	if m.tree.Move(from, at) == nil {
		m.log = to
	}
}

func (m *machine) moveData() {
	if to := m.fresh("data"); m.tree.Move(m.flags.DataDir, to) == nil {
		m.data = to
	}
}

// moveMember takes member/ for all of the data, as many scripts do.
func (m *machine) moveMember() {
	to := m.fresh("volume")
	if m.tree.Move(filepath.Join(m.flags.DataDir, datadir.MemberName), filepath.Join(to, datadir.MemberName)) == nil {
		m.flags.DataDir = to
	}
}

func (m *machine) remove() {
	for _, path := range [][]string{
		{m.flags.DataDir, m.logDir()},
		{m.flags.DataDir},
		{filepath.Dir(m.member(""))},
		{m.logDir()},
		{m.member(datadir.SnapshotName)},
		{m.flags.DataDir, m.flags.WALDir},
	}[m.life.Chance.Intn(6)] {
		if path != "" {
			_ = m.tree.RemoveAll(path) // it may not be there
		}
	}
	m.data = ""
}

// notes are the short texts of a data directory that can be done without.
func (m *machine) notes() (all []string) {
	for _, path := range []string{m.member(datadir.FormatName), m.member(boot.IdentityName), filepath.Join(m.flags.DataDir, datadir.FormatName)} {
		if m.tree.isFile(path) {
			all = append(all, path)
		}
	}
	return all
}

func (m *machine) removeNote() {
	for _, path := range m.notes() {
		if m.life.Chance.Permille(500) {
			_ = m.tree.Remove(path) // it is there
		}
	}
}

func (m *machine) cutNote() {
	if all := m.notes(); len(all) > 0 {
		d, name := m.tree.at(all[m.life.Chance.Intn(len(all))])
		d.Truncate(name, m.life.Chance.Between(0, 60))
	}
}

// damageLog damages a byte of the log, when the member has rested for a moment. (Of what was written just
// before a loss of power, nobody can tell whether it was synced.)
func (m *machine) damageLog() {
	m.life.rests = true
	m.life.pause(2*time.Second, 3*time.Second)
	m.life.rests = false
	m.stop(m.life.Chance.Permille(300))
	var records []wal.Record
	log := m.tree.host.Disk(m.logDir())
	_ = wal.Dump(log, func(r wal.Record) error { // after an error, the records before it will do
		records = append(records, r)
		return nil
	})
	if len(records) > 0 {
		r := records[m.life.Chance.Intn(len(records))]
		log.Corrupt(r.File, r.Offset+m.life.Chance.Between(0, r.Bytes-1), 1<<m.life.Chance.Intn(8))
	}
}

// tryEtcd starts stock etcd for a moment.
func (m *machine) tryEtcd() {
	served, err := stock.Start(m.tree, m.flags.DataDir, m.flags.WALDir)
	if served || err != nil {
		m.life.broken("stock etcd does nothing to the data of detcd", "it serves clients of %s: %v, error %v", m.name, served, err)
	}
}

// goOnFromCopy copies the data directory as `cp -r` does, one file after the other, while the member
// writes to it. What is acknowledged after that is not in the copy.
func (m *machine) goOnFromCopy() {
	if m.now == nil || m.flags.WALDir != "" {
		return
	}
	v := m.now.member.AcquireView()
	had := v.Revision()
	v.Release()
	to := m.fresh("copy")
	for _, dir := range m.tree.below(m.flags.DataDir) {
		m.tree.copyDir(dir, to+strings.TrimPrefix(dir, m.flags.DataDir))
		m.life.pause(0, 300*time.Millisecond)
	}
	m.stop(m.life.Chance.Permille(300))
	_ = m.tree.RemoveAll(m.flags.DataDir) // it is there
	_ = m.tree.Move(to, m.flags.DataDir)
	m.life.lose(had)
}

// goOnAlone loses all other members for good. One that is left goes on with what it has, and new ones
// join it.
func (m *machine) goOnAlone() {
	l := m.life
	l.pause(0, 2*time.Second) // the others go on, and have what this one lacks
	for _, o := range l.machines {
		o.stop(true)
	}
	how := l.Chance.Intn(3)
	if how == 1 && m.flags.ForceNewCluster {
		how = 2 // the flag was never dropped, and does nothing until it is
	}
	if how == 0 {
		m = m.latest((*machine).refound)
	} else {
		l.lose(m.had) // each of the two other ways says that what only the others have is lost
	}
	for _, o := range l.machines {
		if o == m {
			continue
		}
		_ = o.tree.RemoveAll(o.flags.DataDir) // they may be elsewhere
		if o.flags.WALDir != "" {
			_ = o.tree.RemoveAll(o.flags.WALDir)
		}
		o.log, o.data = "", ""
		o.flags.JoinExisting, o.flags.RepairFromPeers, o.flags.ForceNewCluster = true, false, false
	}
	switch how {
	case 1:
		m.flags.ForceNewCluster = true // it is never dropped
	case 2:
		if err := m.refound(nil); err != nil {
			l.broken("a cluster goes on from what is left", "%s: %v", m.name, err)
		}
	}
}

// refound makes a new cluster of the member's data, as `detcdutl recover` does. others are what it is
// compared with.
func (m *machine) refound(others []string) error {
	how := boot.Recovery{Refounding: offline.Refounding{Cluster: m.life.Chance.Uint64() | 1}, Others: others, WALDir: m.flags.WALDir, Logger: &neighbours{machine: m}}
	return m.tool(func() error {
		dir, err := m.openDir(m.flags.DataDir, m.flags.WALDir, false)
		if err == nil {
			_, err = boot.Recover(m.tree, dir, how)
		}
		return err
	})
}

// latest finds the machine whose data is the latest, and begins a cluster with that, by a command with
// --compare-with: where another one is to be taken, the command says so. Then nothing is lost.
func (m *machine) latest(begin func(m *machine, others []string) error) *machine {
	l := m.life
	for range l.machines {
		var others []string
		whose := map[string]*machine{} // looked up, never ranged
		for _, o := range l.machines {
			if o != m {
				at := m.fresh("log-of-" + o.name)
				_ = m.tree.MakeDir(at) // there is room
				m.tree.host.Disk(at).Restore(o.tree.host.Disk(o.logDir()).Image())
				others, whose[at] = append(others, at), o
			}
		}
		err := begin(m, others)
		if err == nil {
			return m
		}
		words := regexp.MustCompile(`Take (\S+) instead`).FindStringSubmatch(err.Error())
		if words == nil || whose[words[1]] == nil {
			l.broken("a cluster goes on from what is left", "%s: %v", m.name, err)
			return m
		}
		m = whose[words[1]]
	}
	l.broken("a cluster goes on from what is left", "each member is said to have later entries than another one")
	return m
}

// restoreAll has all members begin anew from a backup, as `detcdutl snapshot restore` does. Scripts
// remove member/ before, and nothing else.
func (m *machine) restoreAll() {
	l := m.life
	if m.now == nil {
		return
	}
	v := m.now.member.AcquireView()
	had := v.Revision()
	file, err := databaseOf(v)
	v.Release()
	l.pause(0, time.Second)
	for _, o := range l.machines {
		o.stop(l.Chance.Permille(300))
	}
	bump := uint64(0)
	if l.former = 0; l.Chance.Permille(500) {
		bump, l.former = revisionBump, l.head()
	}
	if l.beginWith(file, bump, err) {
		l.lose(had)
	}
}

// databaseOf is a backup, and what etcd has in its data directory.
func databaseOf(v *statemachine.View) (file []byte, err error) {
	w, err := backup.NewWriter(v)
	for err == nil {
		part := w.Next(1 << 16)
		if part == nil {
			return file, w.Err()
		}
		file = append(file, part...)
	}
	return file, err
}

// beginWith has all members begin anew with a database, which could be made unless err says otherwise.
func (l *life) beginWith(file []byte, bump uint64, err error) bool {
	token := l.machines[0].fresh("restored")
	for _, o := range l.machines {
		o.flags.InitialCluster, o.flags.InitialClusterToken = l.cluster, token
		o.flags.JoinExisting, o.flags.RepairFromPeers, o.flags.ForceNewCluster = false, false, false
		if err == nil {
			err = o.restore(file, bump)
		}
		if err != nil {
			l.broken("a cluster begins with a backup", "%s: %v", o.name, err)
			return false
		}
	}
	return true
}

// goThroughEtcd stops one member after the other, and takes the latest data to stock etcd, as
// `detcdutl export` does, and back, as `detcdutl import` does. Nothing may be lost by that.
func (m *machine) goThroughEtcd() {
	l := m.life
	for _, o := range l.machines {
		o.stop(l.Chance.Permille(300))
		l.pause(0, 500*time.Millisecond) // the others go on
	}
	var file []byte
	m.latest(func(m *machine, others []string) (err error) {
		file, err = m.export(others)
		return err
	})
	if !l.Over() {
		l.beginWith(file, 0, nil)
	}
}

// export makes a database of etcd's of all that the member has. others are what it is compared with.
func (m *machine) export(others []string) (file []byte, err error) {
	err = m.tool(func() error {
		at, err := datadir.Look(m.tree, m.flags.DataDir, m.flags.WALDir)
		if err != nil {
			return err
		}
		data := boot.Data(m.tree, m.flags.DataDir, m.flags.WALDir, at.Log, at.Snapshots, &neighbours{machine: m})
		data.Lived = at.Lived
		held, err := data.Read(false, boot.OthersAt(m.tree, others))
		if err != nil {
			return err
		}
		state, err := held.Alone(held.Identity.Member)
		if err == nil {
			file, err = databaseOf(state)
		}
		return err
	})
	return file, err
}

// loseHome takes directories away from a running member. They come back, or are gone for good.
func (m *machine) loseHome() {
	l, t := m.life, m.now
	if t == nil {
		return
	}
	dir := []string{m.flags.DataDir, filepath.Dir(m.member("")), m.logDir()}[l.Chance.Intn(3)]
	away := m.fresh("away")
	back := l.Chance.Permille(500)
	if err := m.tree.Move(dir, away); err != nil {
		return
	}
	if !back {
		_ = m.tree.RemoveAll(away) // it is there
	}
	l.pause(0, 5*time.Second) // clients write
	astray := t.astray()
	switch {
	case m.now != t || l.Over():
	case back && m.tree.Exists(dir):
		l.broken("a member whose files are away makes none elsewhere", "%s has made %s anew", m.name, dir)
	case back:
		_ = m.tree.Move(away, dir) // nothing is there
	case astray != nil && len(l.machines) == 1:
		l.Say("%s says: %v", m.name, astray)
		m.restoreAll() // the message says so
	default:
		m.stop(l.Chance.Permille(300))
	}
}

// revisionBump is more than clients can have seen of the old cluster.
const revisionBump = 1_000_000

// restore makes the data of one member.
func (m *machine) restore(file []byte, bump uint64) error {
	who, err := m.flags.Founders()
	if err != nil {
		return err
	}
	backup := offline.Backup{In: bytes.NewReader(file), Size: int64(len(file)), Path: "the backup"}
	how := boot.Restoration{
		Who: who, RevisionBump: bump, SegmentBytes: m.life.Node.SegmentBytes, Limits: m.life.Node.Limits,
		State: func(b offline.Beginning) (*statemachine.Machine, error) { return backup.State(b.Change) },
	}
	return m.tool(func() error {
		err := m.tree.RemoveAll(filepath.Join(m.flags.DataDir, datadir.MemberName))
		if m.flags.WALDir != "" {
			err = errors.Join(err, m.tree.RemoveAll(m.flags.WALDir))
		}
		if err != nil {
			return err
		}
		dir, err := m.openDir(m.flags.DataDir, m.flags.WALDir, true)
		if err != nil {
			return err
		}
		_, err = boot.Restore(m.tree, dir, how)
		return err
	})
}
