package recoveries

import (
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/backup"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/recovery"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/sim/world"
)

// machine is a host whose service manager restarts the member.
type machine struct {
	*drill
	name    string
	host    *world.Host
	flags   boot.Flags
	setting *recovery.Setting
	// on is unset while the operator keeps it down.
	on, isolated, hasFile bool
	// slow stretches the pauses between its requests, while there are crashes.
	slow    bool
	process *process
	// lastExit is the error that has ended its last process, if any.
	lastExit error
}

// process is a start, which is a coroutine, and then a running member.
type process struct {
	*machine
	start boot.Start
	// abort ends the coroutine. It is nil outside its pauses.
	abort func()
	sleep func(time.Duration)

	// report and reason are published while it recovers.
	report *recovery.Report
	reason string
	// surveyed is set once the oracle has read its old data.
	surveyed bool

	identity boot.Identity
	member   *node.Member
	joined   bool
	links
}

const segmentBytes = 8 << 10

func newMachine(d *drill, i int) *machine {
	m := &machine{drill: d, name: fmt.Sprint("m", i), host: d.world.AddHost(port.MemberID(i+1), 0)}
	m.flags = boot.Flags{Name: m.name, DataDir: filepath.FromSlash("/data"), Timeout: 2 * time.Second,
		AdvertisePeerURLs: []string{m.url()}, RepairFromPeers: true}
	if d.rng.Permille(300) {
		m.flags.WALDir = filepath.FromSlash("/log")
	}
	return m
}

func (m *machine) url() string { return "http://" + m.name + ":2380" }

func (m *machine) serves() bool { return m.process != nil && m.process.joined }

func (m *machine) describe() string {
	switch p := m.process; {
	case p == nil:
		return fmt.Sprintf("%s is down (%v)", m.name, m.lastExit)
	case p.report != nil:
		return fmt.Sprintf("%s is %s (%s)", m.name, p.reason, p.report.Failure)
	case p.member == nil:
		return m.name + " is starting"
	default:
		return fmt.Sprintf("%s runs in cluster %x, and serves: %v", m.name, p.identity.Cluster, p.joined)
	}
}

// crash ends the process, if any.
func (m *machine) crash(powerLoss bool) {
	if p := m.process; p != nil {
		m.process = nil
		if p.abort != nil {
			p.abort()
		}
		m.host.Crash(powerLoss)
	}
}

func (m *machine) powerOff() {
	m.on = false
	m.crash(true)
}

// restart kills the process, and starts another soon.
func (m *machine) restart() {
	m.on = true
	m.crash(m.rng.Permille(300))
	m.world.After(m.rng.Duration(0, time.Second), world.Fault, func() {
		if m.on && m.process == nil {
			m.begin()
		}
	})
}

var errAborted = errors.New("the process has ended")

func (m *machine) begin() {
	p := &process{machine: m}
	m.process = p
	m.host.Begin()
	crashAt := -1
	if m.crashes && m.rng.Permille(600) {
		crashAt = m.rng.Intn(1 << (2 + m.rng.Intn(6)))
	}
	var err error
	next, stop := iter.Pull(func(yield func(time.Duration) bool) {
		p.sleep = func(d time.Duration) {
			if !yield(d) {
				panic(errAborted)
			}
		}
		defer func() {
			if r := recover(); r != nil && r != errAborted {
				panic(r)
			}
		}()
		if !m.host.RunWithCrash(crashAt, func() { err = p.run() }) {
			err = errAborted
		}
	})
	var resume func()
	resume = func() {
		if m.process != p {
			return
		}
		p.abort = nil
		if delay, waiting := next(); waiting {
			p.abort = stop
			m.world.After(delay, world.Fault, resume)
		} else if err != nil {
			p.exit(err)
		}
	}
	resume()
}

func (p *process) exit(err error) {
	p.say("%s exits: %v", p.name, err)
	p.lastExit = err
	p.restart()
}

func (p *process) newStart() {
	tree, flags := p.host.Tree(), p.flags
	flags.JoinExisting = flags.JoinExisting || p.setting != nil
	p.start = boot.Start{Flags: flags, FileSystem: tree, Peers: p, Logger: p,
		Resources: offline.Resources{SegmentBytes: segmentBytes},
		CloseDir:  func() error { return nil },
		OpenDir: func() (*datadir.Dir, error) {
			return datadir.Open(tree, flags.DataDir, datadir.Options{WALDir: flags.WALDir,
				WALPath: flags.WALDir, Lock: func(string) error { return nil },
				Unlock: func() error { return nil }})
		}}
}

// run starts the member as package server does.
func (p *process) run() (err error) {
	if p.setting != nil {
		p.newStart()
		err = p.start.Recover(*p.setting, p.recoveryPorts())
		p.report = nil
	}
	if err != nil {
		return err
	}
	if err = p.open(nil); err != nil && boot.Repairable(p.host.Tree(), err) {
		err = p.open(err)
	}
	if err == nil {
		p.host.Attach(p.member)
		p.host.Do(0, world.Boot, func() {})
		p.opened(p)
	}
	return err
}

func (p *process) open(damage error) (err error) {
	p.newStart()
	if p.identity, err = p.start.Begin(damage); err != nil {
		return err
	}
	if err := p.start.CheckCorruptMarker(p.identity.Self); err != nil {
		return err
	}
	h, dir := p.host, p.start.Dir
	lane := func() port.Lane { return h.Lane(time.Millisecond, 5*time.Millisecond) }
	ports := node.Ports{Clock: h.Clock(), WallClock: p, Network: p, Logger: p,
		WALDisk: h.Tree().Disk(dir.LogPath()), SnapshotDisk: h.Tree().Disk(dir.SnapshotPath()),
		WALLane: lane(), SnapshotLane: lane(), WatermarkLane: lane(), HistoryLane: lane(),
		Observer: exitObserver{process: p}, Joined: func() { p.joined = true }}
	if b := p.bucket; b != nil {
		ports.Backup = &backup.Config{Bucket: b, LogLane: b.Lane(h, "log"), Host: p.name,
			FullBackupLane: b.Lane(h, "full"), ListLane: b.Lane(h, "list"), Place: uint64(h.ID()),
			NewHistory: func() string { return fmt.Sprintf("%016x", p.rng.Uint64()) }}
	}
	p.member, err = p.start.Open(p.identity, core.Config{RunID: p.rng.Uint64(), Name: p.name,
		ClientURLs: []string{"http://" + p.name + ":2379"}, TickInterval: 200 * time.Millisecond,
		ElectionTicks: 5, SegmentBytes: segmentBytes, SnapshotEntries: 30, CatchUpEntries: 10}, ports)
	return err
}

// exitObserver ends the process of a member that has failed.
type exitObserver struct {
	core.NopObserver
	process *process
}

// Failed implements core.Observer.
func (o exitObserver) Failed(err error) {
	p := o.process
	err = errors.Join(err, p.start.RecordFailure(err))
	p.world.After(0, world.Fault, func() {
		if p.machine.process == p {
			p.exit(err)
		}
	})
}

// Date implements port.WallClock.
func (p *process) Date() time.Time { return p.checks.WallClockStart.Add(p.world.Now()) }

// Muted implements port.Logger.
func (p *process) Muted() bool { return !p.checks.Story.Telling }

// Log implements port.Logger.
func (p *process) Log(level port.Level, msg string, kv ...any) {
	if level >= port.Warn {
		p.say("%s logs: %s %v", p.name, msg, kv)
	}
}
