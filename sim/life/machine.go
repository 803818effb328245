package life

import (
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

type kv = *mvccpb.KeyValue

// publishPause is the time before a member tries again to publish where it is.
const publishPause = 500 * time.Millisecond

// machine is a computer on which somebody runs a member, and works on its files.
type machine struct {
	life      *life
	name, url string
	box       *world.Host // has the files
	tree      *tree
	flags     boot.Flags  // of the next start
	now       *tenant     // the member that runs; nil: none
	had       int64       // the revision of the last one when it ended
	starting  *world.Host // on the network, while it is being opened

	log      string // where somebody has put the log; empty: where the flags say
	data     string // likewise the data directory
	restored int    // directories that were made by restores
}

// tenant is a member that runs on a machine.
type tenant struct {
	node.Ignore
	on     *machine
	host   *world.Host // on the network
	start  *boot.Start
	self   port.MemberID
	of     uint64 // the cluster
	who    boot.Identity
	member *node.Member
	homes  []*datadir.Home // of its log, and of its snapshots
	failed error           // why it can't go on
	heir   bool            // it has the vote that it is owed, or needs none
	ready  bool            // it has served clients
}

var (
	_ world.Process = (*tenant)(nil)
	_ node.Observer = (*tenant)(nil)
)

// Receive implements world.Process, and so do the next ones.
func (t *tenant) Receive(from port.MemberID, payload []byte) { t.member.Receive(from, payload) }

// Greeted implements world.Process.
func (t *tenant) Greeted(from port.MemberID, f port.Formats) { t.member.Greeted(from, f) }

// Dismissed implements world.Process.
func (t *tenant) Dismissed(by port.MemberID) { t.member.Dismissed(by) }

// Gone implements world.Process.
func (t *tenant) Gone(peer port.MemberID) { t.member.Gone(peer) }

// EndTurn implements world.Process.
func (t *tenant) EndTurn() { t.member.EndTurn() }

// Failed implements node.Observer.
func (t *tenant) Failed(err error) { t.failed = err }

// publish tells the cluster the member's name and where clients find it, as servers do.
func (t *tenant) publish() {
	request := &pb.InternalRaftRequest{ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
		Member_ID: uint64(t.self), MemberAttributes: &membershippb.Attributes{Name: t.on.flags.Name, ClientUrls: []string{"http://" + t.on.name + ".life:2379"}},
	}}
	statemachine.Itself.Sign(request)
	t.member.Propose(node.Rank{First: true}, request, func(_ node.Applied, err error) {
		if err != nil {
			t.host.Do(publishPause, world.Boot, t.publish)
		}
	})
}

// errPowerLost: the machine lost its power in the midst of something. It is done again.
var errPowerLost = errors.New("the machine lost its power meanwhile")

// offline does something with the files while no member runs. The machine may lose its power meanwhile.
func (m *machine) offline(do func() error) (err error) {
	l, fuse := m.life, -1
	if n, die := l.Chance.Intn(25), l.Chance.Permille(150); die {
		fuse = n
	}
	m.box.Begin()
	if !m.box.BurnFuse(fuse, func() { err = do() }) {
		m.stop(true)
		return errPowerLost
	}
	if err != nil {
		m.stop(false)
	}
	return err
}

// stop ends the member that runs, if there is one, as a kill does, or a loss of power.
func (m *machine) stop(power bool) {
	if t := m.now; t != nil {
		v := t.member.AcquireView()
		m.had = v.Revision()
		v.Release()
		t.host.Crash(power)
	}
	if m.starting != nil {
		m.starting.Crash(power)
	}
	m.now, m.starting = nil, nil
	m.box.Crash(power)
}

// tool runs a command that works on the files. It is done again where the machine loses its power.
func (m *machine) tool(do func() error) error {
	for {
		err := m.offline(do)
		if !errors.Is(err, errPowerLost) {
			m.box.Crash(false)
			return err
		}
	}
}

// openDir opens a data directory.
func (m *machine) openDir(path, walDir string, anew bool) (*datadir.Dir, error) {
	free := func(string) error { return nil } // nobody else works here
	return datadir.Open(m.tree, path, datadir.Options{WALDir: walDir, WALPath: walDir, Anew: anew, Lock: free, Unlock: func() error { return nil }})
}

// start starts the member, as a server does.
func (m *machine) start() error {
	err := m.offline(func() error { return m.startOnce(nil) })
	if err != nil && m.flags.RepairFromPeers && boot.Repairable(m.tree, err) {
		damage := err
		err = m.offline(func() error { return m.startOnce(damage) })
	}
	m.life.Say("%s starts with --data-dir=%s --wal-dir=%q, repair %v: %v", m.name, m.flags.DataDir, m.flags.WALDir, m.flags.RepairFromPeers, err)
	return err
}

func (m *machine) startOnce(damage error) error {
	others := &neighbours{machine: m}
	s := &boot.Start{Flags: m.flags, Machine: m.tree, Others: others, Logger: others,
		OpenDir:  func() (*datadir.Dir, error) { return m.openDir(m.flags.DataDir, m.flags.WALDir, false) },
		CloseDir: func() error { return nil },
	}
	who, err := s.Begin(damage)
	if err != nil {
		return err
	}
	if err := s.FoundCorrupt(who.Self); err != nil {
		return s.WaysOn(err)
	}
	l := m.life
	t := &tenant{on: m, host: l.host(who.Self), start: s, self: who.Self, of: who.Cluster, who: who}
	if t.host.Up() {
		return fmt.Errorf("member %x runs on another machine", uint64(who.Self))
	}
	t.host.Begin()
	m.starting = t.host
	log, snapshots := m.tree.inhabit(s.Dir.LogPath()), m.tree.inhabit(s.Dir.SnapshotPath())
	t.homes = []*datadir.Home{log.home, snapshots.home}
	config := l.Node
	config.Life = l.Chance.Uint64()
	if t.member, err = s.Open(who, config, node.Ports{
		Clock: t.host.Clock(), Network: t.host.Network(), WALDisk: log, SnapshotDisk: snapshots,
		WALLane: t.lane(), SnapshotLane: t.lane(), ReachLane: t.lane(), HistoryLane: t.lane(), ScrubLane: t.lane(), ValueLane: t.lane(),
		Logger: others, Observer: t,
	}); err != nil {
		return err // whoever asked for the start ends it
	}
	t.keep()
	m.now, m.starting = t, nil
	t.host.Attach(t)
	t.host.Do(0, world.Boot, t.publish)
	return nil
}

// serves says whether clients can read and write here.
func (m *machine) serves() bool {
	t := m.now
	if t == nil || t.failed != nil {
		return false
	}
	if _, err := ask(m, &call.Range, &pb.RangeRequest{Key: []byte(keys)}); err != nil {
		return false
	}
	t.ready = m.now == t
	return t.ready && t.heir
}

// votes has the member vote again, if it has taken the place of one that did.
func (m *machine) votes() {
	t := m.now
	if err := t.start.Finish(t.self, func() bool {
		done := false
		promote := statemachine.MemberChange{Kind: statemachine.Promote, Member: statemachine.MemberInfo{ID: uint64(t.self)}, By: statemachine.Itself}
		t.host.Do(0, world.Boot, func() {
			t.member.ChangeMembers(node.Change{MemberChange: promote, Strict: m.life.gate.Limits.StrictReconfig}, func(node.Applied, error) { done = true })
		})
		m.life.await(m.life.Node.RequestTimeout+time.Second, func() bool { return done || m.now != t })
		return m.now == t && !t.member.Status().Learner
	}); err != nil {
		m.life.broken("each way out that a message names helps", "%s can't finish its repair: %v", m.name, err)
	}
	if t.heir = m.now == t && !t.member.Status().Learner; !t.heir {
		for _, o := range m.life.machines {
			if o != m && o.now != nil { // its operator has added it as a learner, or a repair has that was cut off
				_, _ = ask(o, &call.MemberPromote, &pb.MemberPromoteRequest{ID: uint64(t.self)}) // it may lag yet
				break
			}
		}
	}
}

// neighbours are the other machines, for a member that starts.
type neighbours struct {
	*machine
	waited time.Duration
	warned string // the last warning, and why
}

// patienceAtStart is for how long the operator looks at a start that waits for something.
const patienceAtStart = 15 * time.Second

var errImpatient = errors.New("the operator has waited long enough")

// Prepare implements boot.Others, and so do the next ones.
func (n *neighbours) Prepare() error { return nil }

func (n *neighbours) at(url string) *tenant {
	for _, o := range n.life.machines {
		if o.url == url && o != n.machine && o.now != nil && o.now.failed == nil {
			return o.now
		}
	}
	return nil
}

// Inquire implements boot.Others.
func (n *neighbours) Inquire(url string) (cluster uint64, members []*pb.Member, err error) {
	o := n.at(url)
	if o == nil {
		return 0, nil, errDown
	}
	v := o.member.AcquireView()
	defer v.Release()
	if _, ok := v.Member(uint64(o.self)); !ok {
		return 0, nil, errDown
	}
	return o.of, v.PBMembers(), nil
}

// AskToBeReplaced implements boot.Others.
func (n *neighbours) AskToBeReplaced(url string, cluster uint64, old port.MemberID, w boot.Wish) (answer string, err error) {
	o := n.at(url)
	if o == nil || o.of != cluster {
		return "", errDown
	}
	if o.host.Network().ConnectedFor(old) > 0 {
		return "member runs, and is connected: it is not replaced", nil
	}
	done := false
	o.host.Do(0, world.Request, func() {
		wish := call.Replacement{Old: old, PeerURLs: w.URLs, Again: w.Again, Strict: n.life.gate.Limits.StrictReconfig}
		call.Replace(o.member, wish, func(e error) {
			if done = true; e != nil {
				answer = e.Error()
			}
		})
	})
	if !n.life.await(3*n.life.Node.RequestTimeout, func() bool { return done }) {
		return "", errDown
	}
	return answer, nil
}

// Wait implements boot.Others.
func (n *neighbours) Wait(d time.Duration) error {
	if n.waited += d; n.waited > patienceAtStart || n.life.Over() {
		return fmt.Errorf("%w. The last warning was: %s", errImpatient, n.warned)
	}
	n.life.pause(d, d)
	return nil
}

// Now implements boot.Others.
func (n *neighbours) Now() port.Instant { return port.Instant(n.life.World.Now()) }

// Log implements port.Logger.
func (n *neighbours) Log(level port.Level, msg string, kv ...any) {
	if level >= port.Warn {
		n.warned = fmt.Sprint(append([]any{msg, ": "}, kv...)...)
	}
	n.life.Log(n.name, level, msg, kv)
}
