// Package port declares a member's only interfaces to the outside: clock, network, disk, and
// workers for blocking work. netio implements them for production, and sim for the simulator.
//
// Concurrency: a member has one caller at a time. A port runs each callback in a turn of that
// member, never from inside the call that registered it.
package port

import (
	"errors"
	"time"

	"github.com/detcd/detcd/statemachine/format"
)

// MemberID is etcd's member id and Raft's node id. Zero means none.
type MemberID uint64

// Instant is a time on one member's monotonic clock, in nanoseconds since an arbitrary origin.
// Instants of different processes are not comparable.
type Instant int64

// Add returns the instant d after i.
func (i Instant) Add(d time.Duration) Instant { return i + Instant(d) }

// Sub returns the time from o to i.
func (i Instant) Sub(o Instant) time.Duration { return time.Duration(i - o) }

// Clock provides monotonic time and timers.
type Clock interface {
	// Now returns the time of the current turn. It does not block.
	Now() Instant
	// After calls fn in a later turn, once at least d has passed. It cannot be cancelled, so fn
	// must check whether it is still needed. It does not block.
	After(d time.Duration, fn func())
}

// WallClock is the wall clock. It may be wrong, and may jump. Agreement between members never
// depends on it.
type WallClock interface {
	// Date returns the wall-clock time. It does not block.
	Date() time.Time
}

// Class is the priority of a message among those queued for one peer.
type Class uint8

const (
	// Urgent messages (heartbeats, votes, acknowledgements, renewals) are small, and overtake the
	// others.
	Urgent Class = iota
	// Normal messages carry log entries and forwarded requests.
	Normal
	// Bulk messages carry snapshot chunks, and have the lowest priority.
	Bulk
)

// MaxMessageBytes bounds one message given to Network.Send.
const MaxMessageBytes = 512 << 20

// Network sends messages to other members, best effort.
//
// It calls node.Member.Gone when a peer's process seems to have exited: its connections are closed,
// and a redial is refused at once. That is only a hint. It may be wrong, as with a firewall, and
// late or missing, as after a power loss.
type Network interface {
	// Send sends a message to a member. It may be lost, delayed, duplicated or reordered, but never
	// corrupted or misdelivered: the network detects both, and drops the message. Members rely on
	// that. The network takes ownership of payload, and neither side may modify it. Send does not
	// block and reports no error. A message to an unknown or unreachable peer is lost.
	Send(to MemberID, class Class, payload []byte)
	// SendEncoded is Send for the message that encode appends to an empty buffer with a capacity of
	// size. The network lends the buffer, and reuses it. It calls encode at most once, before it
	// returns. encode must neither keep the buffer nor call the network.
	SendEncoded(to MemberID, class Class, size int, encode func([]byte) []byte)
	// SetPeers sets the members and their peer URLs, after each change. The network stops sending
	// to unlisted members, and closes their connections. It does not block.
	//
	// A removed member is listed with Removed. The network drops its messages, and reports the
	// removal when it connects (node.Member.ReportedRemoved on that side). An unlisted member may
	// be a new one. If it belongs to the same cluster, its messages are delivered, and can be
	// answered until the next call.
	SetPeers(peers []Peer)
	// ConnectedFor returns how long a member has been connected in both directions without known
	// interruption, or 0 if it is not connected. It does not block.
	ConnectedFor(member MemberID) time.Duration
	// SetFormats sets the format versions for this member's handshakes, after each change. From
	// then on no messages are exchanged with a peer that cannot read f.Needs. A peer's handshake is
	// reported (node.Member.PeerConnected) before its later messages. It does not block.
	SetFormats(f Formats)
}

// Formats is the format information in a member's handshake.
type Formats struct {
	// Reads are the versions that it can read.
	Reads format.Range
	// Needs is the newest version that its messages may have, so receivers must read it. Zero means
	// unknown.
	Needs format.Version
	// Origin identifies the bootstrap or restore from which the member's data descends. A member
	// with data ignores a report of its removal from a peer of another origin. Zero means unknown.
	Origin uint32
}

// Peer is a member as the network sees it.
type Peer struct {
	ID   MemberID
	URLs []string
	// Removed is set for a former member, which never returns.
	Removed bool
}

// Disk is the files of one directory. Its methods block, so they run on a lane, or during Open.
// Names are plain file names without separators.
type Disk interface {
	// Create creates a file and preallocates size bytes, which read as zeros. It returns ErrExist
	// if the name is taken. The name is durable only after SyncDir, and the content and size after
	// File.Sync.
	Create(name string, size int64) (File, error)
	// Open opens an existing file for reading and writing, or returns ErrNotExist.
	Open(name string) (File, error)
	// Rename renames a file, and replaces an existing target. It is durable after SyncDir.
	Rename(from, to string) error
	// Remove removes a file. It is durable after SyncDir.
	Remove(name string) error
	// List returns the names of all files, sorted.
	List() ([]string, error)
	// SyncDir makes all creations, renames and removals so far durable.
	SyncDir() error
	// FreeSpace returns the free space in bytes, which other processes may take first. An error
	// means that it is unknown.
	FreeSpace() (int64, error)
}

// File is one open file of a Disk.
type File interface {
	// ReadAt implements io.ReaderAt. It is safe for concurrent use, also while another handle
	// writes the file. The other methods are not.
	ReadAt(p []byte, off int64) (n int, err error)
	// WriteAt implements io.WriterAt, and grows the file as needed. Before Sync, any part of the
	// write may be lost in a crash.
	WriteAt(p []byte, off int64) (n int, err error)
	// Size returns the size in bytes.
	Size() (int64, error)
	// Sync makes content and size durable. After a failure the file's content is unknown, and the
	// member must stop.
	Sync() error
	// Uncache requests that the n bytes at off are next read from the disk, and not from the page
	// cache. It is a hint, and blocks like a read.
	Uncache(off, n int64)
	// Close closes the file. It makes nothing durable.
	Close() error
}

// Errors that every Disk returns, possibly wrapped.
var (
	ErrNotExist = errors.New("file does not exist")
	ErrExist    = errors.New("file already exists")
	ErrNoSpace  = errors.New("no space left on device")
)

// Lane is an ordered queue of blocking work, which runs outside the event loop.
type Lane interface {
	// Run queues work behind this lane's earlier work, and then calls done in a turn. work must not
	// share mutable state with the event loop. Run does not block.
	Run(work func(), done func())
}

// Level is the severity of a log line.
type Level int8

// The levels, as etcd uses them. Normal operation logs no Error.
const (
	Debug Level = iota - 1
	Info
	Warn
	Error
)

// Logger writes the server log. Keys and values alternate in kv. Values are strings, integers,
// booleans, errors or Stringers.
type Logger interface {
	Log(level Level, msg string, kv ...any)
	// Muted reports whether all lines below Warn are dropped, so that callers need not format them.
	Muted() bool
}
