package statemachine

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/internal/entry"
	"github.com/detcd/detcd/statemachine/internal/inspect"
	"github.com/detcd/detcd/statemachine/internal/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// This file exports the names that are declared in lower packages, which document them in full:
// see `go doc ./statemachine/internal/entry Envelope`, for example.

// Log entries.
type (
	// Envelope is the payload of a Raft entry: a batch of requests, or one change of the cluster.
	Envelope = entry.Envelope
	// Origin is the idempotency key of a proposal.
	Origin = entry.Origin
	// Caller is the user on whose behalf a request is made.
	Caller = entry.Caller
	// CallerRun is the caller of consecutive requests in a batch.
	CallerRun = entry.CallerRun
	// TraceID is the trace ID of the W3C trace context.
	TraceID = entry.TraceID
	// Scratch decodes short-lived envelopes into reused memory.
	Scratch = entry.Scratch
	// ShipNote is the leader's report on continuous backup.
	ShipNote = entry.ShipNote
	// Uploads is the part of a ShipNote that records the uploaded objects.
	Uploads = entry.Uploads
	// Lease is a granted lease.
	Lease = entry.Lease
)

// NewBatch returns an envelope that takes ownership of the requests.
func NewBatch(o Origin, requests []*pb.InternalRaftRequest) *Envelope {
	return entry.NewBatch(o, requests)
}

// NewNotedBatch is like NewBatch, and also records the time and each request's client address.
func NewNotedBatch(
	o Origin, requests []*pb.InternalRaftRequest, unixMs int64, address func(i int) string,
) *Envelope {
	return entry.NewNotedBatch(o, requests, unixMs, address)
}

// NewChange returns the envelope of a membership change for a cluster's format version.
func NewChange(o Origin, c *MemberChange, version format.Version) *Envelope {
	return entry.NewChange(o, c, version)
}

// Decode decodes an envelope. It returns a format.NewerError if the format version is above known.
// The requests may share memory with data, which must not change afterwards.
func Decode(data []byte, known format.Version) (*Envelope, error) {
	return entry.Decode(data, known)
}

// DecodeChange decodes the envelope in a Raft configuration change. It returns ErrChangeDisagrees
// unless the envelope matches kind and id, which come from Raft's ConfChange.
func DecodeChange(
	kind MemberChangeKind, id MemberID, context []byte, known format.Version,
) (*Envelope, error) {
	return entry.DecodeChange(kind, id, context, known)
}

// Needs returns the format version of an encoded envelope, or 0 for an empty entry.
func Needs(data []byte) format.Version { return entry.Needs(data) }

// OriginOf returns the origin of an encoded envelope, or zero if it cannot be read.
func OriginOf(data []byte) Origin { return entry.OriginOf(data) }

// TraceOf returns the trace ID of an encoded envelope, or zero if it has none.
func TraceOf(data []byte) TraceID { return entry.TraceOf(data) }

// CallerOf returns the caller that Caller.Sign recorded in a request.
func CallerOf(r *pb.InternalRaftRequest) Caller { return entry.CallerOf(r) }

// RequestSize is a faster proto.Size.
func RequestSize(r *pb.InternalRaftRequest) int { return entry.RequestSize(r) }

// MaxTxnDepth is the maximum nesting depth of transactions, including the outermost one.
const MaxTxnDepth = entry.MaxTxnDepth

var (
	// ErrTxnTooDeep is returned by CheckTxn for a transaction that exceeds MaxTxnDepth.
	ErrTxnTooDeep = entry.ErrTxnTooDeep
	// ErrChangeDisagrees is returned by DecodeChange.
	ErrChangeDisagrees = entry.ErrChangeDisagrees
)

// CheckRange validates a range request, independently of the state.
func CheckRange(r *pb.RangeRequest) error { return entry.CheckRange(r) }

// CheckPut validates a put request, independently of the state.
func CheckPut(r *pb.PutRequest) error { return entry.CheckPut(r) }

// CheckDeleteRange validates a delete request, independently of the state.
func CheckDeleteRange(r *pb.DeleteRangeRequest) error { return entry.CheckDeleteRange(r) }

// CheckTxn validates a transaction of at most maxOps operations, independently of the state.
func CheckTxn(r *pb.TxnRequest, maxOps int) error { return entry.CheckTxn(r, maxOps) }

// IsReadOnly reports whether no branch of a transaction writes, so that a view can serve it.
func IsReadOnly(r *pb.TxnRequest) bool { return entry.IsReadOnly(r) }

// TxnHasPut reports whether any branch of a transaction has a put.
func TxnHasPut(r *pb.TxnRequest) bool { return entry.TxnHasPut(r) }

// IsAuth reports whether a request concerns users, roles or tokens.
func IsAuth(r *pb.InternalRaftRequest) bool { return entry.IsAuth(r) }

// BelongsToSource reports whether a shadow refuses a request, as only its source may execute it.
func BelongsToSource(r *pb.InternalRaftRequest) bool { return entry.BelongsToSource(r) }

// Membership.
type (
	// MemberID is a member's Raft ID.
	MemberID = entry.MemberID
	// MemberInfo is the replicated description of a member.
	MemberInfo = entry.MemberInfo
	// MemberChange is a membership change.
	MemberChange = entry.MemberChange
	// MemberChangeKind is the operation of a MemberChange.
	MemberChangeKind = entry.MemberChangeKind
)

// Kinds of membership changes.
const (
	AddVoter       = entry.AddVoter
	AddLearner     = entry.AddLearner
	Promote        = entry.Promote
	Remove         = entry.Remove
	UpdatePeerURLs = entry.UpdatePeerURLs
	Bootstrap      = entry.Bootstrap
	Admit          = entry.Admit
	Activate       = entry.Activate
	Replace        = entry.Replace
)

// Requests to a shadow.
type (
	// Follow is a request that changes the state of a shadow.
	Follow = entry.Follow
	// FollowKind is the operation of a Follow.
	FollowKind = entry.FollowKind
	// Phase is the state of a shadow's replication or promotion.
	Phase = entry.Phase
	// Source is the cluster that a shadow follows.
	Source = entry.Source
	// SourceMember is a member of the source.
	SourceMember = entry.SourceMember
	// UsersMark identifies one state of a cluster's users and roles.
	UsersMark = entry.UsersMark
	// ImportedAuth is the authentication state of another cluster.
	ImportedAuth = entry.ImportedAuth
	// Changes are the source's changes that one request replicates.
	Changes = entry.Changes
	// Followed is a change of one key at the source.
	Followed = entry.Followed
)

// Kinds of requests to a shadow.
const (
	FollowBegin     = entry.FollowBegin
	FollowChanges   = entry.FollowChanges
	FollowCompact   = entry.FollowCompact
	FollowLeases    = entry.FollowLeases
	FollowUsers     = entry.FollowUsers
	FollowSurvey    = entry.FollowSurvey
	FollowEqual     = entry.FollowEqual
	FollowTrouble   = entry.FollowTrouble
	FollowStop      = entry.FollowStop
	FollowTurn      = entry.FollowTurn
	FollowPromote   = entry.FollowPromote
	FollowConfirm   = entry.FollowConfirm
	FollowAbort     = entry.FollowAbort
	FollowForce     = entry.FollowForce
	FollowRenew     = entry.FollowRenew
	FollowAttest    = entry.FollowAttest
	FollowCancel    = entry.FollowCancel
	FollowPreflight = entry.FollowPreflight
)

// Phases of a shadow. A promotion passes through them in this order.
const (
	NoShadow  = entry.NoShadow
	Copying   = entry.Copying
	Shadowing = entry.Shadowing
	Thawing   = entry.Thawing
	Freezing  = entry.Freezing
	Frozen    = entry.Frozen
	Silent    = entry.Silent
	Confirmed = entry.Confirmed
	Promoted  = entry.Promoted
)

// FollowOf returns the Follow that a request carries, or nil. It shares the request's memory.
func FollowOf(r *pb.InternalRaftRequest) *Follow { return entry.FollowOf(r) }

// ChangesHash extends the hash of a revision's changes, which starts at 0.
func ChangesHash(hash uint64, list []Followed) uint64 { return entry.ChangesHash(hash, list) }

// Ranges and events.
type (
	// RangeResult is the result of a range request. It refers to stored versions without copying.
	RangeResult = mvcc.RangeResult
	// Event is one change of one key.
	Event = mvcc.Event
	// EventIterator iterates over a view's events in revision order.
	EventIterator = mvcc.EventIterator
	// SeekLimits tune View.EventsIn.
	SeekLimits = mvcc.SeekLimits
)

// Queries of the Inspect service.
type (
	// GoOn is called periodically during a search, and cancels it by returning false. It may block.
	GoOn = inspect.ContinueFunc
	// Pattern matches keys by a substring or a glob.
	Pattern = inspect.Pattern
	// FindQuery is the request of View.Find.
	FindQuery = inspect.FindQuery
	// Findings is the result of View.Find.
	Findings = inspect.FindResult
	// Found is a key that View.Find matched.
	Found = inspect.Match
	// PastQuery is the request of View.Past.
	PastQuery = inspect.HistoryQuery
	// Past is one version of a key, or its tombstone.
	Past = inspect.HistoryEntry
	// UsageQuery is the request of View.Usage.
	UsageQuery = inspect.UsageQuery
	// Usage is the result of View.Usage.
	Usage = inspect.Usage
	// UsagePart is the size of the keys with a common prefix.
	UsagePart = inspect.UsagePart
	// Amount is the size of a set of keys.
	Amount = inspect.Amount
	// KeySize is the size of a live key, including its history.
	KeySize = inspect.KeySize
)

// NewPattern compiles a pattern. If text contains * or ?, it is a glob for the whole key.
func NewPattern(text string, ignoreCase bool) Pattern {
	return inspect.NewPattern(text, ignoreCase)
}

// Versions and value files.
type (
	// KeyValue is a version of a key, with the fields of etcd's message.
	KeyValue = store.KeyValue
	// Revision orders every change of the keys.
	Revision = store.Revision
	// Author records which client wrote a version, and when.
	Author = store.Author
	// Outside configures external values: which values are stored outside the blocks, and where.
	Outside = store.Outside
	// ValueFiles hold the key-values that are not in memory.
	ValueFiles = store.ValueFiles
	// PackedFiles are ValueFiles that can return pieces without decompressing them.
	PackedFiles = store.PackedFiles
	// Piece is the extent of a key-value in a value file.
	Piece = store.Piece
	// ValueError reports a value that cannot be read from the value files.
	ValueError = store.ValueError
	// Unwritten is an external key-value that is not in a file yet.
	Unwritten = store.Unwritten
	// Replaced is a superseded key-value that may be stored as a delta against its successor.
	Replaced = store.Replaced
	// Aging is a batch of superseded values to move from memory to the value files.
	Aging = store.Aging
	// Moving is a piece to move to another file.
	Moving = store.Moving
	// FileUse describes the live part of a value file.
	FileUse = store.FileUse
)

// AgingAtOnce is the size in bytes of an aging batch.
const AgingAtOnce = store.AgingAtOnce
