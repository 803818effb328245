// Package config defines a member's settings. The flags of cmd/detcd fill them in, or a program
// that embeds a member. Each part of netio reads its settings from here, so nothing is copied
// between configurations.
//
// Users import it, so it has only settings, and imports no other package of detcd.
package config

import (
	"net"
	"net/url"
	"time"

	"go.uber.org/zap"
)

// Member is a member's configuration. Default returns etcd's defaults; a zero field means zero, not
// the default. Programs write it as a literal, so fields must not move into nested structs.
type Member struct {
	// Name is the member's human-readable name. At bootstrap it must appear in InitialCluster.
	Name string
	// DataDir holds the data. WALDir, if set, holds the WAL.
	DataDir, WALDir string

	// The URLs to listen on. If ListenClientHTTPURLs is set, HTTP is served there instead of on
	// ListenClientURLs.
	ListenPeerURLs, ListenClientURLs, ListenClientHTTPURLs, ListenMetricsURLs []url.URL
	// ClientListeners are additional client listeners from the caller, served without TLS. The
	// server closes them.
	ClientListeners []net.Listener
	// The URLs at which peers and clients reach this member.
	AdvertisePeerURLs, AdvertiseClientURLs []url.URL
	// ReusePort and ReuseAddress set SO_REUSEPORT and SO_REUSEADDR on the listeners.
	ReusePort, ReuseAddress bool

	// InitialCluster lists all members at bootstrap, as name=URL,... It is read only if the data
	// directory is empty. Member and cluster ids derive from it and InitialClusterToken.
	InitialCluster, InitialClusterToken string
	// Discovery finds the members instead of InitialCluster.
	Discovery Discovery
	// JoinExisting makes the member join a running cluster.
	JoinExisting bool
	// RepairFromPeers replaces a member whose data is damaged or lost by a new one, which gets its
	// data from the peers: see node/boot/repair.go.
	RepairFromPeers bool
	// UnsafeNoFsync acknowledges writes without syncing them, for tests. A crash of the machine
	// then loses them, and may damage the data.
	UnsafeNoFsync bool
	// ForceNewCluster makes the member the only one of its cluster, after permanent quorum loss. It
	// takes effect once: see node/boot/force.go.
	ForceNewCluster bool
	// MaxLearners limits the learners. StrictReconfig refuses membership changes that would lose
	// the quorum.
	MaxLearners    int
	StrictReconfig bool
	// PromoteLearners promotes learners that have caught up, AvoidLeadership prefers other members
	// as leader, and History configures auto-compaction.
	PromoteLearners bool
	AvoidLeadership bool
	History         History

	HeartbeatInterval, ElectionTimeout time.Duration
	PreVote                            bool
	// CampaignAtStart is --initial-election-tick-advance.
	CampaignAtStart bool
	// SnapshotEntries is the number of entries that triggers a snapshot, while that is small or no
	// larger than those entries. If 0, only the WAL's growth in bytes does.
	SnapshotEntries uint64
	// RetainLog is how many old snapshots and WAL segments are kept, for point-in-time recovery.
	RetainLog Retained
	// CatchUpEntries is how many applied entries are kept for lagging followers.
	CatchUpEntries uint64

	// BackupTo is the URL of the backup bucket (see netio/bucket). Empty disables continuous
	// backup.
	BackupTo string
	// BackupOff declares that BackupTo is empty on purpose. Otherwise the member warns if its
	// cluster has had continuous backups.
	BackupOff bool
	// BackupKeep is the retention period of backups; 0 keeps them forever.
	BackupKeep time.Duration
	// BackupSnapshotInterval is the time between the snapshot files for etcdutl in the bucket. 0
	// means a day, and a negative value none.
	BackupSnapshotInterval time.Duration
	// BackupRecipients are the age public keys that encrypt the backups.
	BackupRecipients []string
	// BackupRecipientsOff declares that BackupRecipients is empty on purpose. Otherwise the member
	// uploads nothing to an encrypted backup series.
	BackupRecipientsOff bool
	// BackupMetadataCredentials allows fetching credentials from the cloud's metadata service.
	BackupMetadataCredentials bool

	// Follow, if set, makes this cluster a shadow. It lists the client URLs of all members of the
	// source, and is ignored after promotion.
	Follow []string
	// The files with the source's CAs (empty: the system's), and the client certificate and key.
	FollowCACert, FollowCert, FollowKey string
	// FollowUser, if set, logs in to the source with the password in FollowPasswordFile.
	FollowUser, FollowPasswordFile string
	// FollowCompare is the interval at which a shadow compares its hash with its source's.
	FollowCompare time.Duration

	// QuotaBytes bounds the stored data. 0 means etcd's 2 GiB, and negative unlimited.
	QuotaBytes int64
	// MemoryLimit is the process's memory limit in bytes. Data that cannot fit is not loaded,
	// and requests in flight share a part of the rest. 0 uses the cgroup limits; negative means
	// unlimited.
	MemoryLimit int64
	// MemoryBudget is the bytes that keys, small values and their history may use before small
	// values also move to files. 0 means half of the memory limit, or else a quarter of the
	// machine's memory, with 12 MiB for history. Negative means unlimited.
	MemoryBudget int64
	// KeepAlarms leaves clearing the NOSPACE alarm to operators, as etcd does. Otherwise it clears
	// once space is free.
	KeepAlarms bool
	// These bound the operations per transaction, the bytes per request, and the streams per
	// connection. If MaxConcurrentStreams is 0, no limit is advertised, as in etcd.
	MaxTxnOps, MaxRequestBytes uint
	MaxConcurrentStreams       uint32
	// The gRPC keepalive settings for clients. A client that pings more often than KeepAliveMinTime
	// is disconnected.
	KeepAliveMinTime, KeepAliveInterval, KeepAliveTimeout time.Duration
	// WarnUnaryDuration is the duration above which a request is logged; 0 disables this.
	WarnUnaryDuration time.Duration
	// WarnApplyDuration is the duration above which an apply counts as slow.
	WarnApplyDuration time.Duration
	// WatchProgressInterval is the interval of progress notifications, for idle watchers that
	// requested them.
	WatchProgressInterval time.Duration

	// SetMemberLocalAddr makes the member dial peers from its advertised address.
	SetMemberLocalAddr bool
	// InitialCorruptCheck compares the member's KV hash with its peers' before it serves clients.
	InitialCorruptCheck bool
	// CorruptCheckTime is the interval of state hash comparisons (10 s if zero) and of disk scrubs
	// (1 hour if zero).
	CorruptCheckTime time.Duration
	// CompactHashCheckTime, if not 0, is the interval at which members compare their revision
	// history.
	CompactHashCheckTime time.Duration

	ClientTLS, PeerTLS TLS

	// Gateway enables the JSON gateway, Profiles pprof, and ExtensiveMetrics request latency
	// histograms.
	Gateway, Profiles, ExtensiveMetrics bool
	// UI serves the web UI under /ui/. It needs Gateway.
	UI bool
	// AuthToken is etcd's --auth-token. AuthTokenTTL is how long an unused simple token stays valid
	// (0: 5 min). BcryptCost is the cost of password hashes (0: 10); each increment doubles the
	// work.
	AuthToken    string
	AuthTokenTTL time.Duration
	BcryptCost   int
	// CORS lists the origins of other web pages that may call the member. HostWhitelist, unless
	// empty, lists the allowed host names of requests without TLS. In both, "*" allows all.
	CORS, HostWhitelist []string

	// Tracing exports request spans to a collector, if it has an address.
	Tracing Tracing

	// RequestLog selects the calls that Logger gets a line for: "denials", "writes" (and denials)
	// or "all". Empty is off.
	RequestLog string
	// RequestLogPrefix omits the calls whose keys are all outside this prefix.
	RequestLogPrefix string

	// Logger receives the server log. Nil discards it.
	Logger *zap.Logger
}

// Default returns etcd's defaults: a single member on the loopback interface, with its data in
// ./default.etcd.
func Default() Member {
	peer := []url.URL{{Scheme: "http", Host: "localhost:2380"}}
	client := []url.URL{{Scheme: "http", Host: "localhost:2379"}}
	return Member{
		Name:                   "default",
		DataDir:                "default.etcd",
		ListenPeerURLs:         peer,
		ListenClientURLs:       client,
		AdvertisePeerURLs:      peer,
		AdvertiseClientURLs:    client,
		InitialCluster:         "default=http://localhost:2380",
		InitialClusterToken:    "etcd-cluster",
		HeartbeatInterval:      100 * time.Millisecond,
		ElectionTimeout:        time.Second,
		PreVote:                true,
		CampaignAtStart:        true,
		CatchUpEntries:         5000,
		BackupKeep:             7 * 24 * time.Hour,
		BackupSnapshotInterval: 24 * time.Hour,
		FollowCompare:          10 * time.Minute,
		MaxLearners:            1,
		StrictReconfig:         true,
		MaxTxnOps:              128,
		MaxRequestBytes:        1536 << 10,
		MaxConcurrentStreams:   1<<32 - 1,
		KeepAliveMinTime:       5 * time.Second,
		KeepAliveInterval:      2 * time.Hour,
		KeepAliveTimeout:       20 * time.Second,
		WarnUnaryDuration:      300 * time.Millisecond,
		WarnApplyDuration:      100 * time.Millisecond,
		Gateway:                true,

		WatchProgressInterval: 10 * time.Minute,
	}
}
