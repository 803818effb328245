package rehearsal

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine"
)

// bench is the host with the copy. The operator changes its files through tree.
type bench struct {
	checks    *check.Checks
	rng       *prng.Source
	host      *world.Host
	tree      *world.Tree
	machine   machine
	onFailure func(invariant, story string)

	// The settings of the next start.
	config core.Config
	flags  boot.Flags
	peers  peers
	etcd   *boot.Etcd
	shadow bool
	// unmounted is a directory that /etc/fstab lists, and that is not mounted.
	unmounted string
	logFits   func(bytes int64) error
	// running, unless nil, is called while the member is open.
	running func(*boot.Start) error

	original contents
	// owner is the member whose files were copied, and started the one that last started.
	owner, started boot.Identity
}

// contents is the part of a state that outlasts a restore.
type contents struct {
	revision     int64
	hash         uint32
	keys, leases int
}

func contentsOf(v *statemachine.View) (contents, error) {
	hash, _, err := v.HashKV(0)
	revision := v.Revision()
	for _, g := range slices.Backward(v.Gaps()) { // a gap changes no data
		if g.Next == revision {
			revision = g.Last
		}
	}
	return contents{revision, hash, int(v.Keys()), v.LeaseCount()}, err
}

func newBench(c *check.Checks, s *cluster.Replica, host *world.Host, rng *prng.Source) *bench {
	b := &bench{checks: c, rng: rng, host: host, tree: host.Tree(), config: c.Setup.Node}
	b.machine = machine{Tree: b.tree, rng: rng}
	b.owner = boot.Identity{Self: s.Peer.ID, Cluster: b.config.ClusterID}
	b.peers = newPeers(b.owner)
	b.flags = boot.Flags{Name: "a", DataDir: dataDir, InitialCluster: initialCluster,
		AdvertisePeerURLs: []string{urlOf("a")}, Timeout: time.Second, Resolve: resolve,
		RepairCommand: "detcd --repair-from-peers"}
	if rng.Permille(600) {
		b.flags.WALDir = walDir
	}
	return b
}

// copyFrom copies the WAL and the snapshots. The first start recreates the metadata files.
func (b *bench) copyFrom(s *cluster.Replica) {
	b.must(errors.Join(b.tree.MakeDir(memberDir), b.tree.MakeDir(filepath.Dir(b.logDir()))))
	b.machine.disk(b.logDir()).Restore(s.Host.Disk("wal").Image())
	b.machine.disk(snapshotDir).Restore(s.Host.Disk("snap").Image())
	b.write(datadir.GuardText, memberDir, "snap", "db")
	b.host.Begin()
	b.host.Crash(true)
	b.must(b.once(b.start))
	b.must(b.read(dataDir, b.flags.WALDir, func(h *offline.ReadResult) (err error) {
		b.original, err = contentsOf(h.State)
		return err
	}))
}

func (b *bench) logDir() string {
	return filepath.Join(cmp.Or(b.flags.WALDir, memberDir), datadir.LogName)
}

func (b *bench) require(ok bool, invariant, format string, args ...any) {
	if !ok {
		b.onFailure(invariant, fmt.Sprintf(format, args...))
	}
}

func (b *bench) must(err error) { b.require(err == nil, invariantKept, "%v", err) }

// once runs a command as one process, after which the host may lose power.
func (b *bench) once(command func() error) error {
	m := &b.machine
	m.visits = map[site]int{}
	m.failed = nil
	b.host.Begin()
	err := command()
	b.host.Crash(m.crashed || b.rng.Permille(300))
	if m.crashed {
		err = m.failed
	}
	m.crashed = false
	return err
}

// repeat runs a command until it succeeds. Only an injected error may make it fail.
func (b *bench) repeat(command func() error) {
	b.machine.tried = map[site]bool{}
	b.machine.rate = 60
	var injected []error
	err := b.once(command)
	for ; b.machine.failed != nil; err = b.once(command) {
		b.checks.Story.Say("a step fails (%v), and the command returns: %v", b.machine.failed, err)
		injected = append(injected, b.machine.failed)
		if err == nil {
			break
		}
	}
	b.machine.rate = 0
	b.require(err == nil, invariantRepeat, "after the errors %q: %v", injected, err)
}

// refuses requires that a command changes no file, and fails with this advice.
func (b *bench) refuses(command func() error, advice string) {
	b.advises(b.try(command), advice)
}

// neverStarts requires a refusal that no I/O error turns into a start.
func (b *bench) neverStarts(advice string) {
	b.repeat(func() error {
		err := b.start()
		if err != nil && b.machine.failed != nil {
			return err
		}
		b.advises(err, advice)
		return nil
	})
}

// try runs a command that must change no file if it fails.
func (b *bench) try(command func() error) error {
	return b.once(func() error {
		before := b.digest()
		err := command()
		if err != nil {
			after := b.digest()
			b.require(before == after, invariantRefusal, "%v, but %s became %s", err, before, after)
		}
		return err
	})
}

func (b *bench) advises(err error, advice string) {
	b.require(err != nil && strings.Contains(err.Error(), advice), invariantAdvice,
		"expected the advice %q, and got: %v", advice, err)
}

// digest describes all files.
func (b *bench) digest() string {
	var text strings.Builder
	var walk func(dir string)
	walk = func(dir string) {
		entries, _ := b.tree.List(dir) // a missing directory has no files
		onDisk := false
		for _, e := range entries {
			path := filepath.Join(dir, e.Name)
			if e.Dir {
				walk(path)
			} else if content, err := b.tree.Read(path); err == nil {
				fmt.Fprintf(&text, "%s:%d ", path, prng.New(0, content).Intn(1<<30))
			} else {
				onDisk = true
			}
		}
		if onDisk {
			fmt.Fprintf(&text, "%s:%x ", dir, b.machine.disk(dir).Digest())
		}
	}
	walk(dataDir)
	walk(walDir)
	return text.String()
}

// lockedDir is an open data directory. No other process competes for its locks.
type lockedDir struct{ *datadir.Dir }

// Close implements datadir.Opened.
func (lockedDir) Close() error { return nil }

func (b *bench) openDir(path, walDir string, anew bool) (*datadir.Dir, error) {
	m := &b.machine
	return datadir.Open(m, path,
		datadir.Options{WALDir: walDir, WALPath: walDir, IgnoreOldFiles: anew,
			Lock:   func(dir string) error { return m.inject("lock", dir, m.rate) },
			Unlock: func() error { return m.inject("unlock", path, m.rate) }})
}

type silence struct{}

// Log implements port.Logger.
func (silence) Log(port.Level, string, ...any) {}
func (silence) Muted() bool                    { return true }

// start opens the member as package server does, and closes it again.
func (b *bench) start() error {
	err := b.startAfter(nil)
	if err != nil && b.flags.RepairFromPeers && boot.Repairable(&b.machine, err) {
		return b.startAfter(err)
	}
	return err
}

func (b *bench) startAfter(damage error) error {
	m := &b.machine
	s := &boot.Start{Flags: b.flags, FileSystem: m, Peers: &b.peers, Logger: silence{},
		Shadow: b.shadow,
		MissingMount: func(path string) string {
			if path != b.unmounted {
				return ""
			}
			return path
		},
		OpenDir: func() (*datadir.Dir, error) {
			return b.openDir(b.flags.DataDir, b.flags.WALDir, false)
		},
		CloseDir: func() error { return m.inject("close", dataDir, m.rate) },
		Discover: func(bool) error { return m.inject("discover", "", m.rate) }}
	if b.etcd != nil {
		s.OpenEtcd = func() (*boot.Etcd, error) { return b.etcd, m.inject("etcd", "", m.rate) }
	}
	identity, err := s.Begin(damage)
	if err != nil {
		return err
	}
	if err := s.CheckCorruptMarker(identity.Self); err != nil {
		return s.WithAdvice(err)
	}
	config := b.config
	config.RunID = b.rng.Uint64()
	lane := b.host.Lane(0, 0) // it never runs
	member, err := s.Open(identity, config, node.Ports{Clock: b.host.Clock(), Logger: silence{},
		Network: b.host.Network(), WALDisk: m.Disk(s.Dir.LogPath()), WALLane: lane,
		SnapshotDisk: m.Disk(s.Dir.SnapshotPath()), SnapshotLane: lane, WatermarkLane: lane,
		HistoryLane: lane, ScrubLane: lane, ValueLane: lane, LogFits: b.logFits})
	if err != nil {
		return err
	}
	b.started = identity
	if b.running != nil {
		err = b.running(s)
	}
	return errors.Join(err, member.CloseFiles())
}

// data locates a member's files, as detcdutl does.
func (b *bench) data(dir, walDir string) (*offline.Data, error) {
	places, err := datadir.Locate(&b.machine, dir, walDir)
	if err != nil {
		return nil, err
	}
	data := boot.Data(&b.machine, dir, walDir, places.Log, places.Snapshots, silence{})
	data.HasRun = places.HasRun
	return data, nil
}

func (b *bench) read(dir, walDir string, use func(*offline.ReadResult) error) error {
	data, err := b.data(dir, walDir)
	if err != nil {
		return err
	}
	held, err := data.Read(false, offline.Others{})
	if err != nil {
		return err
	}
	defer held.Close()
	return use(held)
}

// holds requires that a directory has the original data.
func (b *bench) holds(dir, walDir string) {
	b.must(b.read(dir, walDir, func(h *offline.ReadResult) error {
		got, err := contentsOf(h.State)
		b.require(err != nil || got == b.original, invariantKept, "%s has %+v, and should have %+v",
			dir, got, b.original)
		return err
	}))
}

// serves requires that the member starts, with the original data.
func (b *bench) serves() {
	b.repeat(b.start)
	b.holds(b.flags.DataDir, b.flags.WALDir)
}

// save returns a snapshot file of the member, or nil if etcd's format cannot represent its state.
func (b *bench) save() (file []byte) {
	b.repeat(func() error {
		return b.read(dataDir, b.flags.WALDir, func(h *offline.ReadResult) error {
			w, err := etcddb.NewWriter(h.State)
			if err != nil {
				return b.machine.failed
			}
			file = nil
			for part := w.Next(1 << 16); part != nil; part = w.Next(1 << 16) {
				file = append(file, part...)
			}
			return w.Err()
		})
	})
	return file
}

// wipe removes both directories. A separate WAL disk stays mounted.
func (b *bench) wipe() {
	b.must(errors.Join(b.tree.RemoveAll(dataDir), b.tree.RemoveAll(walDir), b.tree.MakeDir(walDir)))
}

// write creates a text file, and its directory.
func (b *bench) write(text string, path ...string) {
	name := filepath.Join(path...)
	b.must(errors.Join(b.tree.MakeDir(filepath.Dir(name)), b.tree.Write(name, text)))
}
