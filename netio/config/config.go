// Package config says what one member can be told. The flags of cmd/detcd fill it in, and so may a
// program that embeds a member. Whichever part of netio needs an item reads it from here: nothing is
// copied from one configuration to the next.
//
// It is below all that reads it, so it knows none of them.
package config

import (
	"net"
	"net/url"
	"time"

	"go.uber.org/zap"

	"github.com/detcd/detcd/netio/discovery"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/node"
)

// Member is what a member is told about itself. Default has etcd's defaults. A zero in a Member means
// zero, not the default. Programs write it as a literal (embed/compatible_test.go), so a field stays
// in this struct itself.
type Member struct {
	// Name is the member's name, for people; it must be a name in InitialCluster when a new cluster is made.
	Name string
	// DataDir holds the data; WALDir, unless empty, the write-ahead log.
	DataDir, WALDir string

	// These are where to listen. If there are ClientHTTPURLs, HTTP is served there, and not on ClientURLs.
	ListenPeerURLs, ListenClientURLs, ListenClientHTTPURLs, ListenMetricsURLs []url.URL
	// ClientListeners are sockets of the caller's own, or what else makes connections. Clients are served there, too, without TLS. The server closes them.
	ClientListeners []net.Listener
	// ExpectsAuth means that the caller enables authentication once the member is ready. Until
	// then the member does not report its status to anonymous clients.
	ExpectsAuth bool
	// These are where others reach this member.
	AdvertisePeerURLs, AdvertiseClientURLs []url.URL
	// ReusePort and ReuseAddress set SO_REUSEPORT and SO_REUSEADDR on the listeners.
	ReusePort, ReuseAddress bool

	// InitialCluster is name=URL,... of all members of a cluster that starts for the first time. It is read only when the data directory is
	// empty. The ids of members and cluster follow from it and from InitialClusterToken.
	InitialCluster, InitialClusterToken string
	// Discovery finds the members in place of InitialCluster.
	Discovery discovery.Config
	// JoinExisting says that the member joins a cluster that runs already.
	JoinExisting bool
	// RepairFromPeers has a member whose data is damaged or lost be replaced by a new one, which
	// gets its data from the others: see node/boot/repair.go.
	RepairFromPeers bool
	// UnsafeNoFsync acknowledges writes without syncing them, for tests. A crash of the machine
	// then loses them, and may damage the data.
	UnsafeNoFsync bool
	// RepairCommand is what the operator is told to run where only RepairFromPeers helps: this member's own command with that flag. Empty: it is not known.
	RepairCommand string
	// ForceNewCluster makes the member the only one of its cluster, for when the others are lost
	// for good. It does so once: see node/boot/force.go.
	ForceNewCluster bool
	// MaxLearners and StrictReconfig are call.Limits'.
	MaxLearners    int
	StrictReconfig bool
	// PromoteLearners, AvoidLeadership and History are node.Config's.
	PromoteLearners bool
	AvoidLeadership bool
	History         node.History

	HeartbeatInterval, ElectionTimeout time.Duration
	PreVote                            bool
	// SnapshotEntries is after how many log entries a snapshot is taken. There is also a rule by bytes; 0: only that rule.
	SnapshotEntries uint64
	// RetainLog is how much of the past the data directory keeps, so that the cluster's state can be wound back.
	RetainLog node.Retained
	// CatchUpEntries is how many applied entries are kept for members that lag.
	CatchUpEntries uint64

	// BackupTo is the URL of the bucket for backups, as netio/bucket reads it; empty: there are none.
	BackupTo string
	// BackupKeep is how far back they reach; 0: nothing is ever removed.
	BackupKeep time.Duration
	// BackupRecipients are the public keys of age that they are encrypted for.
	BackupRecipients []string
	// BackupMetadataCredentials allows asking the cloud's metadata address for credentials.
	BackupMetadataCredentials bool

	// Follow are the client URLs of all members of the cluster whose shadow this one is; empty: it is
	// none. Once it is promoted, they are not used any more.
	Follow []string
	// These are files: the authorities of the source's certificates (empty: the system's), and what
	// is shown there.
	FollowCACert, FollowCert, FollowKey string
	// FollowUser, unless empty, logs in at the source with the password in FollowPasswordFile.
	FollowUser, FollowPasswordFile string
	// FollowCompare is node.Config's.
	FollowCompare time.Duration

	// QuotaBytes bounds the stored data; 0: etcd's 2 GiB, negative: none.
	QuotaBytes int64
	// MemoryLimit is how many bytes of memory the process may take. Data that can't fit is not loaded
	// (ErrMemory), and requests in flight share a third of the limit. 0: as GOMEMLIMIT and the
	// control groups say; negative: no limit.
	MemoryLimit int64
	// MemoryBudget is how many bytes of memory keys, small values and their history may take before small
	// values leave it for files, too. 0: half of what bounds the process's memory, or else a quarter of the
	// machine's, and 12 MiB of it for history; negative: any.
	MemoryBudget int64
	// KeepAlarms leaves it to operators to end the alarm for space, as etcd does. Else it ends once there is room again.
	KeepAlarms bool
	// These bound the operations of a transaction, the bytes of a request, and the streams on one connection.
	// With a MaxConcurrentStreams of 0, clients are told of no bound, as with etcd.
	MaxTxnOps, MaxRequestBytes uint
	MaxConcurrentStreams       uint32
	// These are about keep-alive of client connections, in gRPC's words. A client that pings more often than KeepAliveMinTime is cut off.
	KeepAliveMinTime, KeepAliveInterval, KeepAliveTimeout time.Duration
	// WarnUnaryDuration is how long a request may take before it is logged; 0: none is.
	WarnUnaryDuration time.Duration
	// WarnApplyDuration is how long an entry's apply may take before it is counted as slow.
	WarnApplyDuration time.Duration
	// WatchProgressInterval is how often watchers are told how far they are, if they asked for that and saw nothing else.
	WatchProgressInterval time.Duration

	// SetMemberLocalAddr has the member dial others from the address that it advertises to them.
	SetMemberLocalAddr bool
	// InitialCorruptCheck has the member compare its keys with those of the others before it serves clients.
	InitialCorruptCheck bool
	// CorruptCheckTime is the pause between two comparisons of the members' states, and between two readings of all that is on the disk. Zero: 10 s, and 1 hour.
	CorruptCheckTime time.Duration
	// CompactHashCheckTime, unless 0, is the pause between two comparisons of the members' history.
	CompactHashCheckTime time.Duration

	ClientTLS, PeerTLS tls.Config

	// Gateway turns the API as JSON on, Profiles Go's profiles, and ExtensiveMetrics histograms of request times.
	Gateway, Profiles, ExtensiveMetrics bool
	// UI serves the page for browsers under /ui/. It needs Gateway.
	UI bool
	// AuthToken says which tokens clients get for their passwords (etcd's --auth-token), AuthTokenTTL how long simple ones last without use (0: 5 min), BcryptCost what the hash of a
	// password costs (0: 10; each one more doubles it).
	AuthToken    string
	AuthTokenTTL time.Duration
	BcryptCost   int
	// CORS lists the origins from which browsers may call, HostWhitelist the host names that are accepted in requests without TLS. An empty list, or
	// one with "*", accepts all.
	CORS, HostWhitelist []string

	// Tracing sends spans of requests to a collector; without an address none are made.
	Tracing tracing.Config

	// Logger takes all log lines; nil: none.
	Logger *zap.Logger
}

// Default is etcd's configuration of a single member on the loopback interface, with its data in ./default.etcd.
func Default() Member {
	peer := []url.URL{{Scheme: "http", Host: "localhost:2380"}}
	client := []url.URL{{Scheme: "http", Host: "localhost:2379"}}
	return Member{
		Name:                 "default",
		DataDir:              "default.etcd",
		ListenPeerURLs:       peer,
		ListenClientURLs:     client,
		AdvertisePeerURLs:    peer,
		AdvertiseClientURLs:  client,
		InitialCluster:       "default=http://localhost:2380",
		InitialClusterToken:  "etcd-cluster",
		HeartbeatInterval:    100 * time.Millisecond,
		ElectionTimeout:      time.Second,
		PreVote:              true,
		CatchUpEntries:       5000,
		BackupKeep:           7 * 24 * time.Hour,
		FollowCompare:        10 * time.Minute,
		MaxLearners:          1,
		StrictReconfig:       true,
		MaxTxnOps:            128,
		MaxRequestBytes:      1536 << 10,
		MaxConcurrentStreams: 1<<32 - 1,
		KeepAliveMinTime:     5 * time.Second,
		KeepAliveInterval:    2 * time.Hour,
		KeepAliveTimeout:     20 * time.Second,
		WarnUnaryDuration:    300 * time.Millisecond,
		WarnApplyDuration:    100 * time.Millisecond,
		Gateway:              true,

		WatchProgressInterval: 10 * time.Minute,
	}
}
