// Package boot decides how a member begins: who it is, whether it can go on with the data that it
// finds, and what its operator is told where it can't. It also makes and changes the directories of
// members that do not run, for detcdutl.
//
// It touches the world through Machine and Others alone. So the simulator lives through what people
// do to members and to their directories.
//
// Concurrency: a Start is for one caller at a time, but for Astray, the notes, and WaysOn, which may
// be used when the member runs. Its calls block.
package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/datadir"
	"github.com/detcd/detcd/node/links"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
)

// Flags are what a member is told of itself at each start, as far as it matters here. They may
// differ from run to run.
type Flags struct {
	Name, DataDir, WALDir string
	// InitialCluster is --initial-cluster: name=URL,name=URL,…
	InitialCluster, InitialClusterToken string
	AdvertisePeerURLs                   []string
	// Reachable is set if AdvertisePeerURLs were chosen for peers to dial. The only initial member
	// then listens for them before it bootstraps.
	Reachable bool
	// Nameless: the members were found where each knows its own name only.
	Nameless bool
	// JoinExisting is --initial-cluster-state=existing.
	JoinExisting, ForceNewCluster, RepairFromPeers bool
	// RepairCommand is the command that starts this member with --repair-from-peers, if it is known.
	RepairCommand string
	// Patience is how long a request may take.
	Patience time.Duration
	// Resolve returns the address that a host and port lead to. Nil: nobody knows.
	Resolve func(hostPort string) (string, error)
}

// Machine is where a member's files are.
type Machine interface {
	datadir.Files
	// Disk returns the files of a directory, which is made with the first of them.
	Disk(dir string) port.Disk
	// Unreadable says whether an error tells that a disk can't read any more what it holds.
	Unreadable(err error) bool
}

// Others are the other members, by their peer URLs, for one who has no part in the cluster yet.
type Others interface {
	// Prepare is called before the first question. An error ends the start.
	Prepare() error
	// Inquire asks which cluster there is, and who its members are.
	Inquire(url string) (cluster uint64, members []*pb.Member, err error)
	// AskToBeReplaced asks for a new member in the place of an old one. The answer is empty once that
	// is done, or says why not.
	AskToBeReplaced(url string, cluster uint64, old port.MemberID, w Wish) (resp string, err error)
	// Wait waits between two rounds of questions. An error ends the start.
	Wait(time.Duration) error
	// Now is the time, for who waits.
	Now() port.Instant
}

// Start is one start of a member.
type Start struct {
	Flags
	Machine Machine
	Others  Others
	Logger  port.Logger
	// Means are for finding out what is intact of data that is refused.
	Means offline.Means
	// OpenDir opens the data directory. It is called again when other data was put there.
	OpenDir func() (*datadir.Dir, error)
	// CloseDir closes it.
	CloseDir func() error
	// OpenEtcd, unless nil, opens the data directory as one of stock etcd, to take it over.
	OpenEtcd func() (*Etcd, error)
	// Shadow is true with --follow. A shadow takes no directory over: it may be the source's.
	Shadow bool
	// Discover, unless nil, finds the members of a cluster that begins, and sets InitialCluster and
	// InitialClusterToken. known: this member's data says who it is.
	Discover func(known bool) error
	// Dir is the data directory, once it is open.
	Dir *datadir.Dir

	identityKnown       bool // the data directory says who the member is
	identityFileMissing bool // its log does, but not IDENTITY
	round               int  // of a repair's questions

	replaced port.MemberID // the member whose place this start has taken, or 0

	openedAs Identity // the argument of Open
}

// Identity is who a member is, and who the others are as far as it is told at its start.
type Identity struct {
	Self    port.MemberID
	Cluster uint64
	// Founding are all members of a cluster that begins; Joins are the others of a running one.
	Founding, Joins []node.Peer
	// Used: whoever has told of this member says that it has taken part already. So its data is
	// lost; or that one lags, and does not know yet that another member has come to the address of
	// a former one.
	Used bool
}

// Begin opens the data directory, and finds out who this member is: from its data, or at the very
// first start from the flags, or from the cluster that it joins. damage is why the start before this
// one has failed; nil: there was none. Once the directory is open, Dir is set, whatever comes then.
func (s *Start) Begin(damage error) (ident Identity, err error) {
	err = s.open()
	if errors.Is(err, datadir.ErrWALPlace) {
		err = s.openWithoutWAL(err)
	}
	if err == nil {
		err = s.rearmForce()
	}
	if err != nil {
		return ident, err
	}
	ident, err = s.identify(damage)
	if err != nil {
		return ident, err
	}
	return ident, s.enforceVerdict(ident)
}

func (s *Start) open() error {
	dir, err := s.OpenDir()
	if errors.Is(err, datadir.ErrStockEtcd) && s.OpenEtcd != nil &&
		datadir.HoldsEtcd(s.Machine, s.DataDir) {
		if err = s.takeOver(err); err == nil {
			dir, err = s.OpenDir()
		}
	}
	if err == nil {
		s.Dir = dir
	}
	return err
}

func (s *Start) identify(damage error) (ident Identity, err error) {
	ident, known, err := s.readIdentity()
	if err != nil {
		return ident, err
	}
	s.identityKnown = known
	if !known {
		ident, s.identityKnown = s.identityFromWAL()
		known, s.identityFileMissing = s.identityKnown, s.identityKnown
	}
	if s.Discover != nil {
		if err := s.Discover(s.identityKnown); err != nil {
			return ident, err
		}
	}
	successor, err := s.joinOverMarkers(ident)
	if err != nil {
		return ident, err
	}
	if successor != nil {
		return *successor, nil
	}
	if repaired, err := s.maybeRepair(ident.Self, ident.Cluster, damage); err != nil {
		return ident, err
	} else if repaired != nil {
		return *repaired, nil
	}
	if known {
		s.Logger.Log(port.Info, "server has already been initialized", "data-dir", s.DataDir)
		return s.withInitialMembers(ident), nil
	}
	if s.JoinExisting {
		ident, err = s.fetchIdentity()
		return s.keepInterruptedID(ident), err
	}
	if ident, err = s.Founders(); err != nil {
		return ident, err
	}
	s.Logger.Log(port.Info, "starting a new member", "data-dir", s.DataDir, "initial-cluster", s.InitialCluster)
	return ident, nil
}

// withInitialMembers completes the identity of an initial member from the flags, as its log may
// still be uninitialized. With --initial-cluster-state=existing they only say whom to ask: the
// member may have lost its data, and its first start on the empty disk has written IDENTITY.
func (s *Start) withInitialMembers(ident Identity) Identity {
	initial, err := s.Founders()
	switch {
	case err != nil || initial.Self != ident.Self || initial.Cluster != ident.Cluster:
	case !s.JoinExisting:
		return initial
	case len(ident.Joins) == 0:
		isSelf := func(p node.Peer) bool { return p.ID == ident.Self }
		ident.Joins = slices.DeleteFunc(initial.Founding, isSelf)
	}
	return ident
}

// Open opens the member. Where it refuses, the error says what its operator can do. Once it is open,
// the directory says whose it is.
func (s *Start) Open(ident Identity, c node.Config, ports node.Ports) (*node.Member, error) {
	s.openedAs = ident
	c.ID, c.ClusterID, c.Bootstrap, c.Joins, c.Lived = ident.Self, ident.Cluster, ident.Founding, ident.Joins, s.hasRunBefore()
	if s.Reachable {
		c.BootstrapDelay = 2 * links.RedialPeriod
	}
	if r, _ := s.readRepair(); r != nil { // Finish tells of a note that can't be read
		c.ClaimVote = r.wasVoter && r.old != ident.Self
	}
	if err := s.chooseFileNames(&c, &ports); err != nil {
		return nil, err
	}
	if err := s.forceNewCluster(&c, ports); err != nil {
		return nil, s.WaysOn(err)
	}
	m, err := node.Open(c, ports)
	if err != nil {
		return nil, s.WaysOn(err)
	}
	// The log is this member's, so the flags were right. Only now they are written down.
	if !s.identityKnown || s.identityFileMissing {
		err = WriteIdentity(s.Machine, s.Dir.Notes(), ident)
	}
	if err == nil {
		err = s.Dir.Opened()
	}
	if err == nil {
		err = s.clearVerdict() // see enforceVerdict
	}
	if err != nil {
		return nil, errors.Join(err, m.CloseFiles())
	}
	return m, nil
}

// hasRunBefore says whether a member has run in this data directory. detcd 0.1.0 did not write that down:
// in its directories, a member with an identity has run.
func (s *Start) hasRunBefore() bool { return s.Dir.Lived() || s.identityKnown && s.Dir.Early() }

// Data is what the directories of a member hold.
func Data(m Machine, dataDir, walDir string, log, snapshots string, logger port.Logger) *offline.Data {
	metadataDir := datadir.FindNotes(m, dataDir)
	return &offline.Data{
		Log: m.Disk(log), Snapshots: m.Disk(snapshots), Dir: dataDir, LogDir: walDir,
		LogAt: log, SnapshotsAt: snapshots, NotesAt: metadataDir,
		Corrupt: func(member port.MemberID) error { return checkCorruptFile(m, metadataDir, member) },
		Damaged: func(err error) bool { return isDamage(m, err) }, Logger: logger,
	}
}

// data is what the directories of this member hold.
func (s *Start) data() *offline.Data {
	data := Data(s.Machine, s.DataDir, s.WALDir, s.Dir.LogPath(), s.Dir.SnapshotPath(), s.Logger)
	data.Means = s.Means
	return data
}

// isDamage says whether an error tells that data on a disk is not what was written, or can't be read
// any more.
func isDamage(m Machine, err error) bool { return errors.Is(err, wal.ErrCorrupt) || m.Unreadable(err) }

// OthersAt are the directories of other members that data is compared with.
func OthersAt(m Machine, paths []string) offline.Others {
	return offline.Others{Paths: paths, Find: func(path string) (port.Disk, string, error) {
		dir, ok := datadir.FindLog(m, path)
		if !ok {
			return nil, "", fmt.Errorf("find the WAL in %s: %w", path, fs.ErrNotExist)
		}
		return m.Disk(dir), dir, nil
	}}
}

// sorted returns texts in their order.
func sorted(texts []string) []string { return slices.Sorted(slices.Values(texts)) }

func (s *Start) metadataPath(name string) string { return filepath.Join(s.Dir.Notes(), name) }
