package life

import (
	"errors"
	"path/filepath"
	"regexp"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/offline"
)

// way is something that messages tell an operator to do.
type way struct {
	says *regexp.Regexp
	// take does it, given the words of the message. False: it is for another state than this one.
	take func(m *machine, words []string) bool
	mark *mark.Mark
}

func newWay(what, says string, take func(m *machine, words []string) bool) way {
	return way{regexp.MustCompile("(?s)" + says), take, mark.Rare("an operator is told " + what + ", and does it")}
}

// ways are all that a member's operator can be told. What is not among them is no way out.
var ways = []way{
	newWay("to start without --wal-dir", `start without --wal-dir`, func(m *machine, _ []string) bool {
		m.flags.WALDir = ""
		return true
	}),
	newWay("which --wal-dir it was", `start with --wal-dir=(\S+), or move it`, func(m *machine, words []string) bool {
		m.flags.WALDir = words[1]
		return true
	}),
	newWay("to give the --wal-dir to which the log was moved", `start with the --wal-dir where it is now`, func(m *machine, _ []string) bool {
		if m.log == "" {
			return false
		}
		m.flags.WALDir, m.log = m.log, ""
		return true
	}),
	newWay("to put the data directory back", `Put its data directory back|Start with the --data-dir and --wal-dir that belong together|If the right files are elsewhere, put them in place`, func(m *machine, _ []string) bool {
		if m.data == "" {
			return false
		}
		m.flags.DataDir, m.data = m.data, ""
		return true
	}),
	newWay("to start with --repair-from-peers", `start (?:it )?with --repair-from-peers`, func(m *machine, _ []string) bool {
		m.flags.RepairFromPeers = true // where it was, the next start may find more of the others
		return len(m.life.machines) > 1
	}),
	newWay("to begin as a new member", `start it with an empty data directory and --initial-cluster-state=existing$`, func(m *machine, _ []string) bool {
		m.flags.DataDir, m.flags.WALDir, m.flags.JoinExisting = m.fresh("new"), "", true // the new start says whether the member is to be added
		return true
	}),
	newWay("to move a log away whose data directory is lost", `move the log away, too, and start with --repair-from-peers`, func(m *machine, _ []string) bool {
		m.flags.RepairFromPeers = true
		return m.tree.Move(m.logDir(), m.fresh("away")) == nil
	}),
	newWay("to remove a note", `(/\S*/(?:FORMAT|IDENTITY))\b.*remove (?:it|this file)`, func(m *machine, words []string) bool {
		return m.tool(func() error { return m.tree.Remove(words[1]) }) == nil || !m.tree.Exists(words[1]) // by an attempt that was cut off
	}),
	newWay("to save what is intact", "`detcdutl restore --from (\\S+?)(?: --from-wal-dir (\\S+))? --data-dir (\\S+) --to-revision (\\d+)`", func(m *machine, words []string) bool {
		return len(m.life.machines) == 1 && m.windBack(words[1], words[2], words[3], words[4])
	}),
	newWay("that only a backup is left", "What is left is a backup: `detcdutl snapshot restore FILE --data-dir NEW`", func(m *machine, _ []string) bool {
		if len(m.life.machines) > 1 {
			return false
		}
		m.flags.DataDir, m.flags.WALDir = m.fresh("anew"), "" // nobody has one
		m.life.lose(0)
		return true
	}),
	newWay("to add a member", "`detcdctl member add NAME --peer-urls=(\\S+)`", func(m *machine, words []string) bool {
		for _, o := range m.life.machines {
			if o != m && o.now != nil {
				_, _ = ask(o, &call.MemberAdd, &pb.MemberAddRequest{PeerURLs: []string{words[1]}}) // where it fails, the member says the same again
				return true
			}
		}
		return false
	}),
	newWay("what --initial-cluster has to be", `Start with --initial-cluster=(\S+)`, func(m *machine, words []string) bool {
		m.flags.InitialCluster = words[1]
		return true
	}),
}

// tend looks after one machine. Where its member does not run, or can't go on, it does what the message
// says, and returns that; empty: there is none.
func (m *machine) tend() string {
	t, err := m.now, error(nil)
	switch {
	case t == nil:
		if err = m.start(); errors.Is(err, errPowerLost) {
			err = nil
		}
	case t.failed != nil:
		err = t.start.Ended(t.failed)
		m.stop(false)
	case !t.heir || t.member.Status().Learner:
		m.votes()
	case !t.ready:
		if why := t.start.Misled(&neighbours{machine: m}, t.who, t.member.Status().Applied == 0); why != "" {
			err = errors.New(why)
			m.stop(false)
		}
	}
	if err == nil {
		return ""
	}
	if !m.follow(err.Error()) && !errors.Is(err, errImpatient) {
		m.life.broken("a refusal names a way out", "nothing that %s is told can be done here: %v", m.name, err)
	}
	return err.Error()
}

// follow does one of the things that a message says. False: there is none that can be done.
func (m *machine) follow(text string) bool {
	n := m.life.Chance.Intn(len(ways))
	for i := range ways {
		w := &ways[(n+i)%len(ways)]
		if words := w.says.FindStringSubmatch(text); words != nil && w.take(m, words) {
			m.life.Say("the operator of %s does as he is told: %s", m.name, words[0])
			w.mark.Hit()
			return true
		}
	}
	return false
}

// closable is a data directory for datadir.Make.
type closable struct{ *datadir.Dir }

// Close implements datadir.Opened. Nothing is locked.
func (closable) Close() error { return nil }

// windBack makes a new cluster of what there was at a revision, as `detcdutl restore` does, and has the
// member start with that.
func (m *machine) windBack(from, walDir, to, revision string) bool {
	l := m.life
	at, err := strconv.ParseInt(revision, 10, 64)
	if err != nil {
		return false
	}
	log, ok := datadir.FindLog(m.tree, from)
	if walDir != "" {
		log, ok = datadir.FindLog(m.tree, walDir)
	}
	snapshots := filepath.Join(from, datadir.MemberName, datadir.SnapshotName)
	if !ok {
		log = filepath.Join(snapshots, "no log")
	}
	how := offline.Refounding{Cluster: l.Chance.Uint64() | 1}
	if err := m.tool(func() error {
		past, err := boot.Data(m.tree, from, walDir, log, snapshots, &neighbours{machine: m}).At(offline.Moment{Revision: at})
		if err != nil {
			return err
		}
		open := func(path string) (closable, error) {
			d, err := m.openDir(path, "", false)
			return closable{d}, err
		}
		return datadir.Make(m.tree, to, open, func(d closable) error {
			_, err := boot.WindBack(m.tree, d.Dir, past, how)
			return err
		})
	}); err != nil {
		l.broken("each way out that a message names helps", "%s: to restore revision %d from %s to %s: %v", m.name, at, from, to, err)
		return false
	}
	m.flags.DataDir, m.flags.WALDir = to, ""
	l.lose(at)
	return true
}
