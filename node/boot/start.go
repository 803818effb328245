// Package boot starts a member. It determines the member's identity, checks whether its data is
// usable, and advises the operator if not. It also creates and changes the directories of stopped
// members, for detcdutl.
//
// All I/O goes through FileSystem and Others, so the simulator can test operator actions.
//
// Concurrency: a Start is not safe for concurrent use, except that its metadata files and
// WithAdvice may be used while the member runs. Its methods block.
package boot

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/shellword"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/node/wire/links"
)

// Flags are the settings that affect a start. They may differ between runs.
type Flags struct {
	Name, DataDir, WALDir string
	// InitialCluster is --initial-cluster: name=URL,name=URL,…
	InitialCluster, InitialClusterToken string
	AdvertisePeerURLs                   []string
	// Reachable is set if AdvertisePeerURLs were chosen for peers to dial. The only initial member
	// then listens for them before it bootstraps.
	Reachable bool
	// Discovered is set if the members were discovered, and each knows only its own name.
	Discovered bool
	// JoinExisting is --initial-cluster-state=existing.
	JoinExisting, ForceNewCluster, RepairFromPeers bool
	// RepairCommand is the command that starts this member with --repair-from-peers, if known.
	RepairCommand string
	// Timeout is the request timeout.
	Timeout time.Duration
	// Resolve resolves a host and port to an address. It may be nil.
	Resolve func(hostPort string) (string, error)
}

// FileSystem is the file system of the member's host.
type FileSystem interface {
	datadir.Files
	// Disk returns the files of a directory, which is created with its first file.
	Disk(dir string) port.Disk
	// Unreadable reports whether an error means that a disk can no longer read its data.
	Unreadable(err error) bool
}

// Peers is a client for the other members' peer URLs, used before this member has joined.
type Others interface {
	// Prepare is called before the first request. An error fails the start.
	Prepare() error
	// FetchMemberList returns a peer's cluster id and member list.
	FetchMemberList(url string) (cluster uint64, members []*pb.Member, err error)
	// RequestReplacement requests a new member in place of old. resp is empty on success, and
	// otherwise the reason for the refusal.
	RequestReplacement(url string, cluster uint64, old port.MemberID,
		w ReplacementRequest) (resp string, err error)
	// Wait sleeps between two rounds of requests. An error fails the start.
	Wait(time.Duration) error
	// Now returns the monotonic time.
	Now() port.Instant
}

// Start is one start of a member.
type Start struct {
	Flags
	FileSystem FileSystem
	Peers      Others
	Logger     port.Logger
	// Resources are the resources for finding the intact part of refused data.
	Resources offline.Resources
	// OpenDir opens the data directory. It is called again after the data is replaced.
	OpenDir func() (*datadir.Dir, error)
	// CloseDir closes it.
	CloseDir func() error
	// OpenEtcd, if set, opens the data directory as etcd's, to take it over.
	OpenEtcd func() (*Etcd, error)
	// Shadow is true with --follow. A shadow takes no directory over: it may be the source's.
	Shadow bool
	// Discover, if set, finds the initial members, and sets InitialCluster and InitialClusterToken.
	// known means that the data directory has this member's identity.
	Discover func(known bool) error
	// MissingMount, if set, returns the mount point of a path whose disk is not mounted, or "".
	MissingMount func(path string) string
	// Dir is the data directory, once it is open.
	Dir *datadir.Dir

	identityKnown       bool // from the data directory
	identityFileMissing bool // only the WAL has the identity
	round               int  // the current round of a repair's requests

	replaced port.MemberID // the member that this start has replaced, or 0

	openedAs Identity // the argument of Open
}

// Identity is a member's ids, and the peers that it knows at startup.
type Identity struct {
	Self    port.MemberID
	Cluster uint64
	// InitialMembers lists the initial members of a new cluster, and Joins the peers in a running
	// one.
	InitialMembers, Joins []core.Peer
	// Used is set if a peer lists this member as started. Either its data is lost, or the peer lags
	// and still lists a former member at the same address.
	Used bool
}

// Begin opens the data directory, and returns this member's identity. That comes from its data or,
// at the first start, from the flags or the cluster that it joins. damage is the error of the
// previous start, or nil. Dir is set once the directory is open, even if Begin then fails.
func (s *Start) Begin(damage error) (ident Identity, err error) {
	if err := cmp.Or(s.checkNested(), s.checkOldWAL(), s.checkMountedIfNew()); err != nil {
		return ident, err
	}
	err = s.open()
	if errors.Is(err, datadir.ErrWALLocation) {
		err = s.openWithoutWAL(err)
	}
	if err == nil {
		err = cmp.Or(s.rearmForce(), s.enforcePledge())
	}
	if err != nil {
		return ident, err
	}
	ident, err = s.identify(damage)
	if err != nil {
		return ident, err
	}
	return ident, cmp.Or(s.enforceVerdict(ident), s.enforceSetAside(ident))
}

// checkNested refuses to create a member beside the data of an embedded one. It precedes open,
// which would leave files behind.
func (s *Start) checkNested() error {
	nested := filepath.Join(s.DataDir, datadir.NestedName)
	if !s.FileSystem.Exists(nested) || !datadir.HoldsMember(s.FileSystem, nested) {
		return nil
	}
	if datadir.HoldsMember(s.FileSystem, s.DataDir) {
		s.Logger.Log(port.Warn, "ignoring another member's data in a subdirectory",
			"data-dir", s.DataDir, "ignored", nested)
		return nil
	}
	return fmt.Errorf("%s has a member only in its subdirectory %s (nothing was changed). To "+
		"serve that data, run `detcd --data-dir %s`. For a new member, choose another directory",
		s.DataDir, datadir.NestedName, shellword.Quote(nested))
}

// checkMountedIfNew precedes open, which would record a --wal-dir that the disk then lacks once it
// is mounted. identify checks a directory that has had a member, but has no identity.
func (s *Start) checkMountedIfNew() error {
	if s.MissingMount == nil || datadir.HoldsMember(s.FileSystem, s.DataDir) {
		return nil
	}
	return s.checkMounted()
}

func (s *Start) open() error {
	dir, err := s.OpenDir()
	if errors.Is(err, datadir.ErrStockEtcd) && s.OpenEtcd != nil &&
		datadir.HoldsEtcd(s.FileSystem, s.DataDir) {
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
		known = s.identityKnown
		s.identityFileMissing = s.identityKnown
	}
	if !known {
		if err := s.checkMounted(); err != nil {
			return ident, err
		}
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
	if ident, err = s.InitialMembers(); err != nil {
		return ident, err
	}
	s.Logger.Log(port.Info, "starting a new member", "data-dir", s.DataDir, "initial-cluster", s.InitialCluster)
	return ident, nil
}

// withInitialMembers completes the identity of an initial member from the flags, as its log may
// still be uninitialized. With --initial-cluster-state=existing they only list the peers to query:
// the member may have lost its data, and its first start on the empty disk has written IDENTITY.
func (s *Start) withInitialMembers(ident Identity) Identity {
	initial, err := s.InitialMembers()
	switch {
	case err != nil || initial.Self != ident.Self || initial.Cluster != ident.Cluster:
	case !s.JoinExisting:
		return initial
	case len(ident.Joins) == 0:
		isSelf := func(p core.Peer) bool { return p.ID == ident.Self }
		ident.Joins = slices.DeleteFunc(initial.InitialMembers, isSelf)
	}
	return ident
}

// Open opens the member, and then records its identity in the directory. If the member refuses to
// start, the error includes recovery advice.
func (s *Start) Open(ident Identity, c core.Config, ports node.Ports) (*node.Member, error) {
	s.openedAs = ident
	c.ID, c.ClusterID, c.Bootstrap, c.Joins, c.HasRun = ident.Self, ident.Cluster, ident.InitialMembers, ident.Joins, s.hasRunBefore()
	if s.Reachable {
		c.BootstrapDelay = 2 * links.RedialPeriod
	}
	if r, _ := s.readRepair(); r != nil { // Finish reports an unreadable file
		c.ClaimVote = r.wasVoter && r.old != ident.Self
	}
	ports.UpgradeDir = s.upgradeDir
	if err := s.forceNewCluster(&c, ports); err != nil {
		return nil, s.WithAdvice(err)
	}
	m, err := node.Open(c, ports)
	if err != nil {
		return nil, s.WithAdvice(err)
	}
	// The WAL has confirmed the identity from the flags, so it can now be recorded.
	if !s.identityKnown || s.identityFileMissing {
		err = WriteIdentity(s.FileSystem, s.Dir.Notes(), ident)
	}
	if err == nil {
		err = s.Dir.Opened()
	}
	if err == nil {
		err = s.clearVerdict() // see enforceVerdict
	}
	if err == nil {
		err = s.Dir.DiscardStaging()
	}
	if err != nil {
		return nil, errors.Join(err, m.CloseFiles())
	}
	return m, nil
}

// upgradeDir implements node.Ports.UpgradeDir.
func (s *Start) upgradeDir() error {
	// Another member's IDENTITY must not get into member/, where it would be trusted.
	if s.identityFileMissing && s.Dir.HasLegacyLayout() {
		if err := WriteIdentity(s.FileSystem, s.Dir.Notes(), s.openedAs); err != nil {
			return err
		}
	}
	if err := s.Dir.Upgrade(); err != nil {
		return err
	}
	if err := s.Dir.MoveGuard(); err != nil { // not every file system can swap two names
		s.Logger.Log(port.Warn, "failed to create member/snap/db, which only k0s needs; etcd "+
			"still cannot start here; will retry at the next start", "error", err)
	}
	return nil
}

// hasRunBefore reports whether a member has run in this data directory. detcd 0.1.0 did not record
// that, so in its directories a known identity implies it.
func (s *Start) hasRunBefore() bool {
	return s.Dir.HasRun() || s.identityKnown && s.Dir.PredatesWatermark()
}

// Data returns the contents of a member's directories, for package offline.
func Data(m FileSystem, dataDir, walDir string, log, snapshots string, logger port.Logger) *offline.Data {
	metadataDir := datadir.FindNotes(m, dataDir)
	return &offline.Data{
		Log: m.Disk(log), Snapshots: m.Disk(snapshots), Dir: dataDir, LogDir: walDir,
		LogAt: log, SnapshotsAt: snapshots, NotesAt: metadataDir,
		Corrupt: func(member port.MemberID) error { return checkCorruptFile(m, metadataDir, member) },
		Damaged: func(err error) bool { return isDamage(m, err) }, Logger: logger,
	}
}

// data returns Data for this member.
func (s *Start) data() *offline.Data {
	data := Data(s.FileSystem, s.DataDir, s.WALDir, s.Dir.LogPath(), s.Dir.SnapshotPath(), s.Logger)
	data.Resources = s.Resources
	return data
}

// isDamage reports whether an error means that data on disk is corrupt or unreadable.
func isDamage(m FileSystem, err error) bool {
	return errors.Is(err, wal.ErrCorrupt) || m.Unreadable(err)
}

// OtherDataDirs returns other members' directories, for comparing logs.
func OtherDataDirs(m FileSystem, paths []string) offline.Others {
	return offline.Others{Paths: paths, Find: func(path string) (port.Disk, string, error) {
		dir, ok := datadir.FindLog(m, path)
		if !ok {
			return nil, "", fmt.Errorf("find the WAL in %s: %w", path, fs.ErrNotExist)
		}
		return m.Disk(dir), dir, nil
	}}
}

// sorted returns a sorted copy of texts.
func sorted(texts []string) []string { return slices.Sorted(slices.Values(texts)) }

func (s *Start) metadataPath(name string) string { return filepath.Join(s.Dir.Notes(), name) }
