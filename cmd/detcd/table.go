package main

// Groups of flags, as --help lists them.
const (
	groupMember     = "Member"
	groupClustering = "Clustering"
	groupSecurity   = "Security"
	groupAuth       = "Auth"
	groupMonitoring = "Profiling and monitoring"
	groupLogging    = "Logging"
	groupTracing    = "Distributed tracing"
	groupFeatures   = "Features"
	groupUnsafe     = "Unsafe features"
	groupOwn        = "Of detcd alone"
	groupOlder      = "Older spellings"
)

// Reasons that several flags share.
const (
	noBackend  = "there is no bbolt backend; the keys live in memory, the log and the snapshots on disk"
	ancient    = "it belongs to versions long gone"
	smallSteps = "compaction always works in small steps between requests"
)

// deprecations are etcd's words about flags that it will drop, too. Tools look for them in the log.
var deprecations = map[string]string{
	"max-snapshots":  "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.",
	"v2-deprecation": "--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input.",
}

// table is every flag of etcd 3.7, and the experimental-* spellings of 3.4 to 3.6, with its fate here, and the flags that only detcd has. A flag that
// becomes meaningful changes its row, which names the field of config.Member that takes the value. Where the two say it differently, settings.go puts one
// into the other.
var table = []spec{
	{group: groupMember, name: "name", kind: kindString, def: "default", field: "Name", help: "Name of this member, for people."},
	{group: groupMember, name: "data-dir", kind: kindString, def: "", field: "DataDir", help: "Directory of the data; ${name}.etcd when empty."},
	{group: groupMember, name: "wal-dir", kind: kindString, def: "", field: "WALDir", help: "Directory of the write-ahead log, when it is to be apart."},
	{group: groupMember, name: "snapshot-count", kind: kindUint, def: "10000", help: "Entries of the log after which a snapshot is taken; unless it is given, snapshots follow the size of the log."},
	{group: groupMember, name: "heartbeat-interval", kind: kindUint, def: "100", help: "Time between two heartbeats of a leader, in milliseconds."},
	{group: groupMember, name: "election-timeout", kind: kindUint, def: "1000", help: "Time without a leader after which an election starts, in milliseconds."},
	{group: groupMember, name: "initial-election-tick-advance", kind: kindBool, def: "true", fate: moot, help: "a member starts its election timeout afresh"},
	{group: groupMember, name: "listen-peer-urls", kind: kindURLs, def: "http://localhost:2380", field: "ListenPeerURLs", help: "URLs to listen on for other members."},
	{group: groupMember, name: "listen-client-urls", kind: kindURLs, def: "http://localhost:2379", field: "ListenClientURLs", help: "URLs to listen on for clients: gRPC, and HTTP unless --listen-client-http-urls is set."},
	{group: groupMember, name: "listen-client-http-urls", kind: kindURLs, def: "", field: "ListenClientHTTPURLs", help: "URLs to listen on for HTTP clients only."},
	{group: groupMember, name: "max-snapshots", kind: kindUint, def: "5", fate: moot, help: "snapshots are removed as soon as they are not needed"},
	{group: groupMember, name: "max-wals", kind: kindUint, def: "5", fate: moot, help: "segments of the log are removed as soon as they are not needed"},
	{group: groupMember, name: "memory-mlock", kind: kindBool, def: "false", fate: moot, help: noBackend},
	{group: groupMember, name: "quota-backend-bytes", kind: kindInt, def: "0", field: "QuotaBytes", help: "Bytes of stored data beyond which nothing more is stored (0: 2 GiB, negative: no bound)."},
	{group: groupMember, name: "backend-bbolt-freelist-type", kind: kindString, def: "map", fate: moot, help: noBackend},
	{group: groupMember, name: "backend-batch-interval", kind: kindDuration, def: "0s", fate: moot, help: noBackend},
	{group: groupMember, name: "backend-batch-limit", kind: kindInt, def: "0", fate: moot, help: noBackend},
	{group: groupMember, name: "max-txn-ops", kind: kindUint, def: "128", field: "MaxTxnOps", help: "Most operations in one transaction."},
	{group: groupMember, name: "max-request-bytes", kind: kindUint, def: "1572864", field: "MaxRequestBytes", help: "Largest request of a client, in bytes."},
	{group: groupMember, name: "max-concurrent-streams", kind: kindUint32, def: "4294967295", field: "MaxConcurrentStreams", help: "Most concurrent streams on one connection of a client."},
	{group: groupMember, name: "grpc-keepalive-min-time", kind: kindDuration, def: "5s", field: "KeepAliveMinTime", help: "Least time between two pings of a client."},
	{group: groupMember, name: "grpc-keepalive-interval", kind: kindDuration, def: "2h0m0s", field: "KeepAliveInterval", help: "Time without traffic after which the server pings a client. With 0 here or in --grpc-keepalive-timeout both are at their defaults."},
	{group: groupMember, name: "grpc-keepalive-timeout", kind: kindDuration, def: "20s", field: "KeepAliveTimeout", help: "Time that a client then has to answer, before its connection is closed."},
	{group: groupMember, name: "socket-reuse-port", kind: kindBool, def: "false", field: "ReusePort", help: "Set SO_REUSEPORT on listeners."},
	{group: groupMember, name: "socket-reuse-address", kind: kindBool, def: "false", field: "ReuseAddress", help: "Set SO_REUSEADDR on listeners."},
	{group: groupMember, name: "enable-grpc-gateway", kind: kindBool, def: "true", field: "Gateway", help: "Serve the API as JSON under /v3/."},
	{group: groupMember, name: "raft-read-timeout", kind: kindDuration, def: "5s", fate: moot, help: "the peer transport finds dead peers by its own heartbeats"},
	{group: groupMember, name: "raft-write-timeout", kind: kindDuration, def: "5s", fate: moot, help: "the peer transport finds dead peers by its own heartbeats"},
	{group: groupMember, name: "feature-gates", kind: kindGates, def: "", help: "Feature gates, as Name=true|false,..."},
	{group: groupMember, name: "config-file", kind: kindString, def: "", help: "YAML file with the configuration; etcd's flags and variables are then ignored, detcd's own still apply."},
	{group: groupMember, name: "version", kind: kindBool, def: "false", help: "Print the version and exit."},

	{group: groupClustering, name: "initial-advertise-peer-urls", kind: kindURLs, def: "http://localhost:2380", field: "AdvertisePeerURLs", help: "Peer URLs of this member, as others reach it."},
	{group: groupClustering, name: "initial-cluster", kind: kindString, def: "", field: "InitialCluster", help: "Members of a new cluster, as name=peerURL,...; by default this member alone."},
	{group: groupClustering, name: "initial-cluster-state", kind: kindState, def: "new", help: "new, or existing to join a cluster."},
	{group: groupClustering, name: "initial-cluster-token", kind: kindString, def: "etcd-cluster", field: "InitialClusterToken", help: "Token that keeps the ids of unrelated clusters apart."},
	{group: groupClustering, name: "advertise-client-urls", kind: kindURLs, def: "http://localhost:2379", field: "AdvertiseClientURLs", help: "Client URLs of this member, as clients reach it."},
	{group: groupClustering, name: "discovery-token", kind: kindString, def: "", help: "Token of this cluster in the discovery service, where its size is kept."},
	{group: groupClustering, name: "discovery-endpoints", kind: kindList, def: "", help: "Endpoints of an etcd cluster that serves for discovery: the members of a new cluster find each other there."},
	{group: groupClustering, name: "discovery-dial-timeout", kind: kindDuration, def: "2s", help: "Time to connect to the discovery service."},
	{group: groupClustering, name: "discovery-request-timeout", kind: kindDuration, def: "5s", help: "Time that a request to it may take."},
	{group: groupClustering, name: "discovery-keepalive-time", kind: kindDuration, def: "2s", help: "Time without traffic after which the connection to it is checked."},
	{group: groupClustering, name: "discovery-keepalive-timeout", kind: kindDuration, def: "6s", help: "Time that it has to answer such a check."},
	{group: groupClustering, name: "discovery-insecure-transport", kind: kindBool, def: "true", help: "Connect to it without TLS, unless certificates are given."},
	{group: groupClustering, name: "discovery-insecure-skip-tls-verify", kind: kindBool, def: "false", help: "Do not check its certificate (for tests only)."},
	{group: groupClustering, name: "discovery-cert", kind: kindString, def: "", help: "Certificate to show to it."},
	{group: groupClustering, name: "discovery-key", kind: kindString, def: "", help: "Key of that certificate."},
	{group: groupClustering, name: "discovery-cacert", kind: kindString, def: "", help: "Authority that signs its certificate."},
	{group: groupClustering, name: "discovery-user", kind: kindString, def: "", help: "User there, as name or name:password."},
	{group: groupClustering, name: "discovery-password", kind: kindString, def: "", help: "Password of that user."},
	{group: groupClustering, name: "discovery-fallback", kind: kindFallback, def: "exit", fate: missing, help: "the v2 proxy is gone, only 'exit' is left"},
	{group: groupClustering, name: "discovery-srv", kind: kindString, def: "", help: "DNS domain whose SRV records name the members of a new cluster."},
	{group: groupClustering, name: "discovery-srv-name", kind: kindString, def: "", help: "Suffix of the service in these records: _etcd-server-SUFFIX._tcp."},
	{group: groupClustering, name: "strict-reconfig-check", kind: kindBool, def: "true", field: "StrictReconfig", help: "Refuse changes of the members that may cost the cluster its majority."},
	{group: groupClustering, name: "pre-vote", kind: kindBool, def: "true", field: "PreVote", help: "Ask for votes first, so that a member that was cut off does not depose a leader."},
	{group: groupClustering, name: "auto-compaction-retention", kind: kindString, def: "0", help: "History that the leader keeps when it compacts by itself: a time, a number of hours, or with --auto-compaction-mode=revision a number of revisions (0: nothing is compacted by itself)."},
	{group: groupClustering, name: "auto-compaction-mode", kind: kindString, def: "periodic", help: "What --auto-compaction-retention counts: periodic for time, or revision."},
	{group: groupClustering, name: "v2-deprecation", kind: kindV2, def: "write-only", fate: moot, help: "there is no v2 store"},

	{group: groupSecurity, name: "cert-file", kind: kindString, def: "", help: "Certificate for clients."},
	{group: groupSecurity, name: "key-file", kind: kindString, def: "", help: "Key of that certificate."},
	{group: groupSecurity, name: "client-cert-auth", kind: kindBool, def: "false", help: "Ask clients for a certificate signed by --trusted-ca-file."},
	{group: groupSecurity, name: "client-cert-file", kind: kindString, def: "", fate: moot, help: "the gateway reaches the server inside the process, without a certificate"},
	{group: groupSecurity, name: "client-key-file", kind: kindString, def: "", fate: moot, help: "the gateway reaches the server inside the process, without a certificate"},
	{group: groupSecurity, name: "client-crl-file", kind: kindString, def: "", help: "List of revoked client certificates."},
	{group: groupSecurity, name: "client-cert-allowed-hostname", kind: kindList, def: "", help: "Host names, one of which a client's certificate must hold."},
	{group: groupSecurity, name: "trusted-ca-file", kind: kindString, def: "", help: "Authority that signs clients' certificates."},
	{group: groupSecurity, name: "auto-tls", kind: kindBool, def: "false", help: "TLS for clients with a certificate made at the first start."},
	{group: groupSecurity, name: "peer-cert-file", kind: kindString, def: "", help: "Certificate for other members."},
	{group: groupSecurity, name: "peer-key-file", kind: kindString, def: "", help: "Key of that certificate."},
	{group: groupSecurity, name: "peer-client-cert-auth", kind: kindBool, def: "false", help: "Ask members for a certificate signed by --peer-trusted-ca-file."},
	{group: groupSecurity, name: "peer-client-cert-file", kind: kindString, def: "", help: "Certificate to dial members with, when it is not --peer-cert-file."},
	{group: groupSecurity, name: "peer-client-key-file", kind: kindString, def: "", help: "Key of that certificate."},
	{group: groupSecurity, name: "peer-trusted-ca-file", kind: kindString, def: "", help: "Authority that signs members' certificates."},
	{group: groupSecurity, name: "peer-cert-allowed-cn", kind: kindList, def: "", help: "Common names, one of which a member's certificate must hold."},
	{group: groupSecurity, name: "peer-cert-allowed-hostname", kind: kindList, def: "", help: "Host names, one of which a member's certificate must hold."},
	{group: groupSecurity, name: "peer-auto-tls", kind: kindBool, def: "false", help: "TLS between members with a certificate made at the first start."},
	{group: groupSecurity, name: "self-signed-cert-validity", kind: kindUint, def: "1", help: "Years that certificates made at the first start are valid."},
	{group: groupSecurity, name: "peer-crl-file", kind: kindString, def: "", help: "List of revoked members' certificates."},
	{group: groupSecurity, name: "cipher-suites", kind: kindList, def: "", help: "TLS 1.2 cipher suites by name (empty: Go's choice)."},
	{group: groupSecurity, name: "cors", kind: kindList, def: "*", field: "CORS", help: "Origins that browsers may call from (* or empty: all)."},
	{group: groupSecurity, name: "host-whitelist", kind: kindList, def: "*", field: "HostWhitelist", help: "Host names accepted in plain HTTP requests (* or empty: all)."},
	{group: groupSecurity, name: "tls-min-version", kind: kindString, def: "TLS1.2", help: "TLS1.2 or TLS1.3."},
	{group: groupSecurity, name: "tls-max-version", kind: kindString, def: "", help: "TLS1.2 or TLS1.3 (empty: Go's choice)."},
	{group: groupSecurity, name: "peer-skip-client-san-verification", kind: kindBool, def: "false", help: "Take members' certificates from any address, not only from those that they are for."},

	{group: groupAuth, name: "auth-token", kind: kindString, def: "simple", field: "AuthToken", help: "Tokens that clients get for their passwords: simple, or jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=10m."},
	{group: groupAuth, name: "bcrypt-cost", kind: kindUint, def: "10", field: "BcryptCost", help: "What the hash of a password costs; each one more doubles it (4 to 31)."},
	{group: groupAuth, name: "auth-token-ttl", kind: kindUint, def: "300", help: "Time after its last use, in s, at which a simple token ends."},

	{group: groupMonitoring, name: "enable-pprof", kind: kindBool, def: "false", help: "Serve Go's profiles under /debug/pprof/. So does --log-level=debug."},
	{group: groupMonitoring, name: "metrics", kind: kindString, def: "basic", help: "extensive for histograms of request times; anything else means basic."},
	{group: groupMonitoring, name: "listen-metrics-urls", kind: kindURLs, def: "", field: "ListenMetricsURLs", help: "URLs to listen on for /metrics, /health, /livez and /readyz."},

	{group: groupLogging, name: "logger", kind: kindString, def: "zap", help: "Only zap."},
	{group: groupLogging, name: "log-outputs", kind: kindList, def: "default", help: "default, stderr, stdout or files; or systemd/journal."},
	{group: groupLogging, name: "log-level", kind: kindString, def: "info", help: "debug, info, warn, error, panic or fatal."},
	{group: groupLogging, name: "log-format", kind: kindString, def: "json", help: "json or console (on a terminal, unless it is given: for a person)."},
	{group: groupLogging, name: "enable-log-rotation", kind: kindBool, def: "false", help: "Rotate the one file among --log-outputs."},
	{group: groupLogging, name: "log-rotation-config-json", kind: kindString, def: `{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}`, help: "How: maxsize in MiB, maxage in days, maxbackups, localtime, compress."},
	{group: groupLogging, name: "warning-unary-request-duration", kind: kindDuration, def: "300ms", field: "WarnUnaryDuration", help: "A request that takes longer is logged (0: the default)."},

	{group: groupTracing, name: "enable-distributed-tracing", kind: kindBool, def: "false", help: "Send spans of requests to an OpenTelemetry collector."},
	{group: groupTracing, name: "distributed-tracing-address", kind: kindString, def: "localhost:4317", help: "Address of the collector, host:port, for OTLP over gRPC."},
	{group: groupTracing, name: "distributed-tracing-service-name", kind: kindString, def: "etcd", help: "Name of the service in traces: the same for all members."},
	{group: groupTracing, name: "distributed-tracing-instance-id", kind: kindString, def: "", help: "Id of this member in traces (its name, unless it is given)."},
	{group: groupTracing, name: "distributed-tracing-sampling-rate", kind: kindInt, def: "0", help: "How many of a million requests are traced, besides those that their client traces."},

	{group: groupFeatures, name: "corrupt-check-time", kind: kindDuration, def: "0s", help: "How often the states of the members are compared, and all checksums on the disk (0: each 10 s, and each hour)."},
	{group: groupFeatures, name: "compact-hash-check-time", kind: kindDuration, def: "1m0s", help: "With --feature-gates=CompactHashCheck=true: how often the history of the members is compared, where it was compacted."},
	{group: groupFeatures, name: "compaction-batch-limit", kind: kindInt, def: "1000", fate: moot, help: smallSteps},
	{group: groupFeatures, name: "compaction-sleep-interval", kind: kindDuration, def: "0s", fate: moot, help: smallSteps},
	{group: groupFeatures, name: "watch-progress-notify-interval", kind: kindDuration, def: "10m0s", field: "WatchProgressInterval", help: "How often watchers that ask for it, and see nothing, are told the revision."},
	{group: groupFeatures, name: "warning-apply-duration", kind: kindDuration, def: "100ms", field: "WarnApplyDuration", help: "An entry whose apply takes longer is logged, and counted in etcd_server_slow_apply_total (0: the default)."},
	{group: groupFeatures, name: "bootstrap-defrag-threshold-megabytes", kind: kindUint, def: "0", fate: moot, help: noBackend},
	{group: groupFeatures, name: "max-learners", kind: kindInt, def: "1", field: "MaxLearners", help: "Most learners that a cluster may have."},
	{group: groupFeatures, name: "downgrade-check-time", kind: kindDuration, def: "5s", fate: moot, help: "nothing waits for the end of a downgrade"},
	{group: groupFeatures, name: "snapshot-catchup-entries", kind: kindUint, def: "5000", field: "CatchUpEntries", help: "Entries of the log kept for slow members after a snapshot."},

	{group: groupUnsafe, name: "force-new-cluster", kind: kindBool, def: "false", field: "ForceNewCluster", help: "Make this member the only one of its cluster, with the data that it has. For when the others are lost for good. Drop the flag after."},
	{group: groupUnsafe, name: "unsafe-no-fsync", kind: kindBool, def: "false", field: "UnsafeNoFsync", help: "Acknowledge writes without syncing them, for tests. A crash of the machine loses them, and may damage the data."},

	{group: groupOwn, name: "alarm-auto-disarm", kind: kindBool, def: "true", help: "End the alarm for space once a compaction has made room under the quota. With false it stays until somebody ends it, as with etcd."},
	{group: groupOwn, name: "ui", kind: kindBool, def: "false", field: "UI", help: "Serve a page for browsers under /ui/, with the rights of who looks (needs --enable-grpc-gateway)."},
	{group: groupOwn, name: "learner-auto-promote", kind: kindBool, def: "false", field: "PromoteLearners", help: "Let learners vote by themselves once they have kept up with the leader for 5 s. Give it to all members: the one that leads decides."},
	{group: groupOwn, name: "memory-limit", kind: kindSize, def: "0", field: "MemoryLimit", help: "Memory that the member may take, such as 2GiB (0: GOMEMLIMIT, or the container's limit; negative: any). Data that can't fit is not loaded, and near the limit large reads and new watches are refused."},
	{group: groupOwn, name: "memory-budget-bytes", kind: kindBytes, def: "0", field: "MemoryBudget", help: "Bytes of memory that keys, small values and their history may take before small values leave it for files, too, as large ones always do (0: half of the memory limit, or else a quarter of the machine's memory, and 32 MiB of it for history; negative: any)."},
	{group: groupOwn, name: "retain-log", kind: kindString, def: "", help: "How much of the past to keep, so that detcdutl restore can go back to any revision or second of it: a time (24h), a size (10GiB), or both (24h,10GiB: what comes first)."},
	{group: groupOwn, name: "backup-to", kind: kindString, def: "", field: "BackupTo",
		help: "Where the leader keeps backups, seconds behind the cluster: s3://bucket/prefix, " +
			"or file:///directory. Give all members the same."},
	{group: groupOwn, name: "backup-keep", kind: kindPeriod, def: "168h0m0s", field: "BackupKeep",
		help: "How far back the backups reach, such as 30d (0: nothing is ever removed)."},
	{group: groupOwn, name: "backup-recipient", kind: kindList, def: "", field: "BackupRecipients",
		help: "Public keys (age1... or ssh-...), or files of them, that backups are encrypted for. " +
			"The secret key of any one restores them."},
	{group: groupOwn, name: "backup-metadata-credentials", kind: kindBool, def: "false",
		field: "BackupMetadataCredentials",
		help:  "Ask the cloud's metadata address for the bucket's credentials, if no others are found."},
	{group: groupOwn, name: "follow", kind: kindList, def: "",
		help: "Be the shadow of a running etcd: the client URLs of all its members. " +
			"Give all members the same, and empty data directories."},
	{group: groupOwn, name: "follow-cacert", kind: kindString, def: "", field: "FollowCACert",
		help: "Authorities of the source's certificates (default: those that the system trusts)."},
	{group: groupOwn, name: "follow-cert", kind: kindString, def: "", field: "FollowCert",
		help: "Certificate that is shown to the source."},
	{group: groupOwn, name: "follow-key", kind: kindString, def: "", field: "FollowKey",
		help: "Key of that certificate."},
	{group: groupOwn, name: "follow-user", kind: kindString, def: "", field: "FollowUser",
		help: "User at the source, who must have the role root."},
	{group: groupOwn, name: "follow-password-file", kind: kindString, def: "",
		field: "FollowPasswordFile", help: "File with that user's password. It is read at each login."},
	{group: groupOwn, name: "follow-compare-interval", kind: kindPeriod, def: "10m0s",
		field: "FollowCompare",
		help:  "How often hashes are compared. For that, one member of the source reads all its data."},
	{group: groupOwn, name: "repair-from-peers", kind: kindBool, def: "false", field: "RepairFromPeers", help: "If this member's data is damaged or lost, have a new member take its place, which gets its data from the others. What is left of the old data is kept."},

	{group: groupOlder, name: "experimental-initial-corrupt-check", kind: kindBool, def: "false", help: "Older form of --feature-gates=InitialCorruptCheck=true."},
	{group: groupOlder, name: "experimental-corrupt-check-time", kind: kindDuration, def: "0s", alias: "corrupt-check-time"},
	{group: groupOlder, name: "experimental-compact-hash-check-enabled", kind: kindBool, def: "false", help: "Older form of --feature-gates=CompactHashCheck=true."},
	{group: groupOlder, name: "experimental-compact-hash-check-time", kind: kindDuration, def: "1m0s", alias: "compact-hash-check-time"},
	{group: groupOlder, name: "experimental-enable-v2v3", kind: kindString, def: "", fate: missing, help: "there is no v2 API"},
	{group: groupOlder, name: "experimental-backend-bbolt-freelist-type", kind: kindString, def: "map", alias: "backend-bbolt-freelist-type"},
	{group: groupOlder, name: "experimental-enable-lease-checkpoint", kind: kindBool, def: "false", fate: moot, help: "remaining lease times are always kept through the log"},
	{group: groupOlder, name: "experimental-enable-lease-checkpoint-persist", kind: kindBool, def: "false", fate: moot, help: "remaining lease times are always kept through the log"},
	{group: groupOlder, name: "experimental-compaction-batch-limit", kind: kindInt, def: "1000", alias: "compaction-batch-limit"},
	{group: groupOlder, name: "experimental-compaction-sleep-interval", kind: kindDuration, def: "0s", alias: "compaction-sleep-interval"},
	{group: groupOlder, name: "experimental-peer-skip-client-san-verification", kind: kindBool, def: "false", alias: "peer-skip-client-san-verification"},
	{group: groupOlder, name: "experimental-watch-progress-notify-interval", kind: kindDuration, def: "10m0s", alias: "watch-progress-notify-interval"},
	{group: groupOlder, name: "experimental-downgrade-check-time", kind: kindDuration, def: "5s", alias: "downgrade-check-time"},
	{group: groupOlder, name: "experimental-warning-apply-duration", kind: kindDuration, def: "100ms", alias: "warning-apply-duration"},
	{group: groupOlder, name: "experimental-warning-unary-request-duration", kind: kindDuration, def: "300ms", alias: "warning-unary-request-duration"},
	{group: groupOlder, name: "experimental-memory-mlock", kind: kindBool, def: "false", alias: "memory-mlock"},
	{group: groupOlder, name: "experimental-txn-mode-write-with-shared-buffer", kind: kindBool, def: "true", fate: moot, help: noBackend},
	{group: groupOlder, name: "experimental-bootstrap-defrag-threshold-megabytes", kind: kindUint, def: "0", alias: "bootstrap-defrag-threshold-megabytes"},
	{group: groupOlder, name: "experimental-max-learners", kind: kindInt, def: "1", alias: "max-learners"},
	{group: groupOlder, name: "experimental-wait-cluster-ready-timeout", kind: kindDuration, def: "5s", fate: moot, help: "clients are served when the member has joined its cluster, not earlier"},
	{group: groupOlder, name: "experimental-snapshot-catchup-entries", kind: kindUint, def: "5000", alias: "snapshot-catchup-entries"},
	{group: groupOlder, name: "experimental-stop-grpc-service-on-defrag", kind: kindBool, def: "false", fate: moot, help: "defragmentation does not interrupt the service"},
	{group: groupOlder, name: "experimental-set-member-localaddr", kind: kindBool, def: "false", help: "Older form of --feature-gates=SetMemberLocalAddr=true."},
	{group: groupOlder, name: "experimental-enable-distributed-tracing", kind: kindBool, def: "false", alias: "enable-distributed-tracing"},
	{group: groupOlder, name: "experimental-distributed-tracing-address", kind: kindString, def: "localhost:4317", alias: "distributed-tracing-address"},
	{group: groupOlder, name: "experimental-distributed-tracing-service-name", kind: kindString, def: "etcd", alias: "distributed-tracing-service-name"},
	{group: groupOlder, name: "experimental-distributed-tracing-instance-id", kind: kindString, def: "", alias: "distributed-tracing-instance-id"},
	{group: groupOlder, name: "experimental-distributed-tracing-sampling-rate", kind: kindInt, def: "0", alias: "distributed-tracing-sampling-rate"},

	{group: groupOlder, name: "cluster-active-size", kind: kindAnything, fate: moot, help: ancient},
	{group: groupOlder, name: "cluster-remove-delay", kind: kindAnything, fate: moot, help: ancient},
	{group: groupOlder, name: "cluster-sync-interval", kind: kindAnything, fate: moot, help: ancient},
	{group: groupOlder, name: "config", kind: kindAnything, fate: moot, help: ancient},
	{group: groupOlder, name: "force", kind: kindAnything, fate: moot, help: ancient},
	{group: groupOlder, name: "max-result-buffer", kind: kindAnything, fate: moot, help: ancient},
	{group: groupOlder, name: "max-retry-attempts", kind: kindAnything, fate: moot, help: ancient},
	{group: groupOlder, name: "peer-heartbeat-interval", kind: kindAnything, fate: moot, help: ancient},
	{group: groupOlder, name: "peer-election-timeout", kind: kindAnything, fate: moot, help: ancient},
	{group: groupOlder, name: "retry-interval", kind: kindAnything, fate: moot, help: ancient},
	{group: groupOlder, name: "snapshot", kind: kindAnything, fate: moot, help: ancient},
	{group: groupOlder, name: "v", kind: kindAnything, fate: moot, help: ancient},
	{group: groupOlder, name: "vv", kind: kindAnything, fate: moot, help: ancient},
}
