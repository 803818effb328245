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
	groupDetcd      = "detcd-specific flags"
	groupDeprecated = "Deprecated aliases"
)

// groups is the order of --help. detcd's own flags come first: etcd's users know the others.
var groups = []string{groupDetcd, groupMember, groupClustering, groupSecurity, groupAuth,
	groupMonitoring, groupLogging, groupTracing, groupFeatures, groupUnsafe, groupDeprecated}

// Reasons that several flags share.
const (
	reasonNoBackend             = "there is no bbolt backend"
	reasonObsolete              = "etcd also ignores this obsolete flag"
	reasonIncrementalCompaction = "compaction always runs incrementally between requests"
)

// deprecations are etcd's deprecation warnings. Tools look for them in the log.
var deprecations = map[string]string{
	"max-snapshots":  "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.",
	"v2-deprecation": "--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input.",
}

// flagTable lists every flag of etcd 3.7, the experimental-* aliases of 3.4 to 3.6, and the
// detcd-specific flags. To support a flag, name the config.Member field for its value in its row.
// If the value needs a conversion, do that in settings.go.
var flagTable = []spec{
	{group: groupMember, name: "name", kind: kindString, def: "default", field: "Name",
		help: "Human-readable name of this member. It must match its entry in --initial-cluster."},
	{group: groupMember, name: "data-dir", kind: kindString, def: "", field: "DataDir",
		help: "Path to the data directory. If empty, NAME.etcd is used."},
	{group: groupMember, name: "wal-dir", kind: kindString, def: "", field: "WALDir",
		help: "Path to a dedicated WAL directory. If empty, the WAL is in the data directory."},
	{group: groupMember, name: "snapshot-count", kind: kindUint, def: "10000",
		help: "Number of Raft log entries that triggers a snapshot. It applies only if set " +
			"explicitly, and only while a snapshot is small (8 KiB per entry, up to 256 KiB), or " +
			"no larger than the log since the last one. Otherwise the size of the log triggers snapshots."},
	{group: groupMember, name: "heartbeat-interval", kind: kindUint, def: "100",
		help: "Interval between leader heartbeats, in milliseconds."},
	{group: groupMember, name: "election-timeout", kind: kindUint, def: "1000",
		help: "Time without a heartbeat before a follower starts an election, in milliseconds. " +
			"It must be at least 5 times --heartbeat-interval, and at most 50000."},
	{group: groupMember, name: "initial-election-tick-advance", kind: kindBool, def: "true",
		field: "CampaignAtStart",
		help: "After a start, campaign as soon as a quorum is connected and no leader is heard, " +
			"instead of after the election timeout. It needs --pre-vote."},
	{group: groupMember, name: "listen-peer-urls", kind: kindURLs, def: "http://localhost:2380",
		field: "ListenPeerURLs",
		help:  "Comma-separated URLs to listen on for peer traffic."},
	{group: groupMember, name: "listen-client-urls", kind: kindURLs, def: "http://localhost:2379",
		field: "ListenClientURLs",
		help: "Comma-separated URLs to listen on for client traffic: gRPC, and HTTP unless " +
			"--listen-client-http-urls is set. Set --advertise-client-urls with it."},
	{group: groupMember, name: "listen-client-http-urls", kind: kindURLs, def: "",
		field: "ListenClientHTTPURLs",
		help:  "Comma-separated URLs to listen on for HTTP client traffic only."},
	{group: groupMember, name: "max-snapshots", kind: kindUint, def: "5", support: noEffect,
		help: "snapshots are deleted as soon as they are no longer needed"},
	{group: groupMember, name: "max-wals", kind: kindUint, def: "5", support: noEffect,
		help: "WAL segments are deleted as soon as they are no longer needed; see --retain-log"},
	{group: groupMember, name: "memory-mlock", kind: kindBool, def: "false", support: noEffect, help: reasonNoBackend},
	{group: groupMember, name: "quota-backend-bytes", kind: kindInt, def: "0", field: "QuotaBytes",
		help: "Storage quota in bytes. Exceeding it raises the NOSPACE alarm, which rejects " +
			"puts. 0 means 2 GiB, and a negative value disables the quota."},
	{group: groupMember, name: "backend-bbolt-freelist-type", kind: kindString, def: "map", support: noEffect, help: reasonNoBackend},
	{group: groupMember, name: "backend-batch-interval", kind: kindDuration, def: "0s", support: noEffect, help: reasonNoBackend},
	{group: groupMember, name: "backend-batch-limit", kind: kindInt, def: "0", support: noEffect, help: reasonNoBackend},
	{group: groupMember, name: "max-txn-ops", kind: kindUint, def: "128", field: "MaxTxnOps",
		help: "Maximum number of operations in a transaction."},
	{group: groupMember, name: "max-request-bytes", kind: kindUint, def: "1572864",
		field: "MaxRequestBytes",
		help:  "Maximum size of a client request, in bytes."},
	{group: groupMember, name: "max-concurrent-streams", kind: kindUint32, def: "4294967295",
		field: "MaxConcurrentStreams",
		help: "Maximum number of concurrent streams per client connection. Values above 250000 " +
			"do not raise the limit."},
	{group: groupMember, name: "grpc-keepalive-min-time", kind: kindDuration, def: "5s",
		field: "KeepAliveMinTime",
		help: "Minimum interval between a client's keepalive pings. Clients that ping more often " +
			"are disconnected. Not enforced over TLS."},
	{group: groupMember, name: "grpc-keepalive-interval", kind: kindDuration, def: "2h0m0s",
		field: "KeepAliveInterval",
		help: "Idle time before the server pings a client. If this or --grpc-keepalive-timeout " +
			"is 0, both use their defaults."},
	{group: groupMember, name: "grpc-keepalive-timeout", kind: kindDuration, def: "20s",
		field: "KeepAliveTimeout",
		help:  "Time to wait for a ping response before closing the connection."},
	{group: groupMember, name: "socket-reuse-port", kind: kindBool, def: "false", field: "ReusePort", help: "Set SO_REUSEPORT on listeners."},
	{group: groupMember, name: "socket-reuse-address", kind: kindBool, def: "false", field: "ReuseAddress", help: "Set SO_REUSEADDR on listeners."},
	{group: groupMember, name: "enable-grpc-gateway", kind: kindBool, def: "true", field: "Gateway",
		help: "Serve the v3 API as JSON over HTTP, under /v3/."},
	{group: groupMember, name: "raft-read-timeout", kind: kindDuration, def: "5s", support: noEffect,
		help: "the peer transport detects dead connections with its own heartbeats"},
	{group: groupMember, name: "raft-write-timeout", kind: kindDuration, def: "5s", support: noEffect,
		help: "the peer transport detects dead connections with its own heartbeats"},
	{group: groupMember, name: "feature-gates", kind: kindGates, def: "",
		help: "Comma-separated NAME=true or NAME=false pairs. InitialCorruptCheck compares " +
			"hashes with peers before serving clients. CompactHashCheck compares hashes after " +
			"compactions. SetMemberLocalAddr dials peers from the advertised peer address. All " +
			"three are off by default. etcd's other gates have no effect."},
	{group: groupMember, name: "config-file", kind: kindString, def: "",
		help: "Path to a YAML configuration file. If set, etcd's flags and environment variables " +
			"are ignored, but one that restricts access prevents the start. detcd-specific ones " +
			"still apply."},
	{group: groupMember, name: "version", kind: kindBool, def: "false", help: "Print the version and exit."},

	{group: groupClustering, name: "initial-advertise-peer-urls", kind: kindURLs, def: "http://localhost:2380",
		field: "AdvertisePeerURLs",
		help:  "Comma-separated peer URLs that this member advertises to the cluster."},
	{group: groupClustering, name: "initial-cluster", kind: kindString, def: "",
		field: "InitialCluster",
		help: "Members to bootstrap or join a cluster with, as comma-separated NAME=PEER_URL " +
			"pairs. If empty, this member bootstraps a single-member cluster."},
	{group: groupClustering, name: "initial-cluster-state", kind: kindState, def: "new",
		help: "'new' to bootstrap a cluster, or 'existing' to join one. A bootstrap " +
			"without data needs all initial members. 'existing' forbids it."},
	{group: groupClustering, name: "initial-cluster-token", kind: kindString, def: "etcd-cluster",
		field: "InitialClusterToken",
		help: "Token from which cluster and member IDs are derived at bootstrap. Use a unique " +
			"token for each cluster."},
	{group: groupClustering, name: "advertise-client-urls", kind: kindURLs, def: "http://localhost:2379",
		field: "AdvertiseClientURLs",
		help:  "Comma-separated client URLs that this member advertises."},
	{group: groupClustering, name: "discovery-token", kind: kindString, def: "",
		help: "Token of this cluster in the discovery service. Use a new token for each cluster, " +
			"and put the cluster size in /_etcd/registry/TOKEN/_config/size first."},
	{group: groupClustering, name: "discovery-endpoints", kind: kindList, def: "",
		help: "Comma-separated endpoints of the discovery service, which can be any etcd or " +
			"detcd cluster. Replaces --initial-cluster, and requires --discovery-token."},
	{group: groupClustering, name: "discovery-dial-timeout", kind: kindDuration, def: "2s",
		help: "Dial timeout for the discovery service."},
	{group: groupClustering, name: "discovery-request-timeout", kind: kindDuration, def: "5s",
		help: "Request timeout for the discovery service."},
	{group: groupClustering, name: "discovery-keepalive-time", kind: kindDuration, def: "2s",
		help: "Idle time before a keepalive ping is sent to the discovery service."},
	{group: groupClustering, name: "discovery-keepalive-timeout", kind: kindDuration, def: "6s",
		help: "Time to wait for the discovery service to answer a keepalive ping."},
	{group: groupClustering, name: "discovery-insecure-transport", kind: kindBool, def: "true",
		help: "Connect to the discovery service without TLS, unless certificates are set."},
	{group: groupClustering, name: "discovery-insecure-skip-tls-verify", kind: kindBool, def: "false",
		help: "Skip verification of the discovery service's certificate. For tests only."},
	{group: groupClustering, name: "discovery-cert", kind: kindString, def: "",
		help: "Path to the client certificate for the discovery service."},
	{group: groupClustering, name: "discovery-key", kind: kindString, def: "",
		help: "Path to the private key for --discovery-cert."},
	{group: groupClustering, name: "discovery-cacert", kind: kindString, def: "",
		help: "Path to the CA bundle that verifies the discovery service."},
	{group: groupClustering, name: "discovery-user", kind: kindString, def: "",
		help: "User for the discovery service, as NAME or NAME:PASSWORD."},
	{group: groupClustering, name: "discovery-password", kind: kindString, def: "",
		help: "Password for --discovery-user."},
	{group: groupClustering, name: "discovery-fallback", kind: kindFallback, def: "exit",
		support: unsupported,
		help:    "the v2 proxy was removed, so 'exit' is the only fallback"},
	{group: groupClustering, name: "discovery-srv", kind: kindString, def: "",
		help: "DNS domain whose SRV records (_etcd-server._tcp, _etcd-server-ssl._tcp) list the " +
			"members to bootstrap with. Replaces --initial-cluster. Without " +
			"--peer-trusted-ca-file, peer certificates must be valid for this domain."},
	{group: groupClustering, name: "discovery-srv-name", kind: kindString, def: "",
		help: "Suffix of the SRV service name, as in _etcd-server-SUFFIX._tcp. It distinguishes " +
			"clusters in one domain."},
	{group: groupClustering, name: "strict-reconfig-check", kind: kindBool, def: "true",
		field: "StrictReconfig",
		help:  "Reject membership changes that could cause quorum loss."},
	{group: groupClustering, name: "pre-vote", kind: kindBool, def: "true", field: "PreVote",
		help: "Enable Raft's pre-vote phase, so that a partitioned member does not disrupt the " +
			"leader when it rejoins."},
	{group: groupClustering, name: "auto-compaction-retention", kind: kindString, def: "0",
		help: "History that automatic compaction keeps: a duration or a number of hours in " +
			"periodic mode, or a number of revisions in revision mode. 0 disables it."},
	{group: groupClustering, name: "auto-compaction-mode", kind: kindString, def: "periodic",
		help: "How to interpret --auto-compaction-retention: 'periodic' or 'revision'."},
	{group: groupClustering, name: "v2-deprecation", kind: kindV2, def: "write-only", support: noEffect, help: "there is no v2 store"},

	{group: groupSecurity, name: "cert-file", kind: kindString, def: "",
		help: "Path to the server certificate for the client URLs. Certificate, key and CA files " +
			"are reloaded without a restart."},
	{group: groupSecurity, name: "key-file", kind: kindString, def: "",
		help: "Path to the private key for --cert-file."},
	{group: groupSecurity, name: "client-cert-auth", kind: kindBool, def: "false",
		help: "Require client certificates (mTLS), verified against --trusted-ca-file. With " +
			"authentication enabled, the common name is the user."},
	{group: groupSecurity, name: "client-cert-file", kind: kindString, def: "", support: noEffect,
		help: "the JSON gateway calls the server in-process and needs no certificate"},
	{group: groupSecurity, name: "client-key-file", kind: kindString, def: "", support: noEffect,
		help: "the JSON gateway calls the server in-process and needs no certificate"},
	{group: groupSecurity, name: "client-crl-file", kind: kindString, def: "",
		help: "Path to the certificate revocation list (CRL) for clients, in DER or PEM."},
	{group: groupSecurity, name: "client-cert-allowed-hostname", kind: kindList, def: "",
		help: "Comma-separated host names. A client certificate must match one of them."},
	{group: groupSecurity, name: "trusted-ca-file", kind: kindString, def: "",
		help: "Path to the CA bundle that verifies clients. Setting it makes client certificates " +
			"mandatory."},
	{group: groupSecurity, name: "auto-tls", kind: kindBool, def: "false",
		help: "Generate a self-signed server certificate for the client URLs."},
	{group: groupSecurity, name: "peer-cert-file", kind: kindString, def: "",
		help: "Path to this member's certificate for peer traffic."},
	{group: groupSecurity, name: "peer-key-file", kind: kindString, def: "",
		help: "Path to the private key for --peer-cert-file."},
	{group: groupSecurity, name: "peer-client-cert-auth", kind: kindBool, def: "false",
		help: "Require certificates on incoming peer connections (mTLS), verified against " +
			"--peer-trusted-ca-file."},
	{group: groupSecurity, name: "peer-client-cert-file", kind: kindString, def: "",
		help: "Path to the certificate for outgoing peer connections. If empty, --peer-cert-file " +
			"is used."},
	{group: groupSecurity, name: "peer-client-key-file", kind: kindString, def: "",
		help: "Path to the private key for --peer-client-cert-file."},
	{group: groupSecurity, name: "peer-trusted-ca-file", kind: kindString, def: "",
		help: "Path to the CA bundle that verifies peers. Setting it makes peer certificates " +
			"mandatory."},
	{group: groupSecurity, name: "peer-cert-allowed-cn", kind: kindList, def: "",
		help: "Comma-separated common names (CN). A peer certificate must have one of them."},
	{group: groupSecurity, name: "peer-cert-allowed-hostname", kind: kindList, def: "",
		help: "Comma-separated host names. A peer certificate must match one of them."},
	{group: groupSecurity, name: "peer-auto-tls", kind: kindBool, def: "false",
		help: "Generate a self-signed peer certificate. Traffic is encrypted, but peers are not " +
			"authenticated."},
	{group: groupSecurity, name: "self-signed-cert-validity", kind: kindUint, def: "1",
		help: "Validity of the --auto-tls and --peer-auto-tls certificates, in years."},
	{group: groupSecurity, name: "peer-crl-file", kind: kindString, def: "",
		help: "Path to the certificate revocation list (CRL) for peers, in DER or PEM."},
	{group: groupSecurity, name: "cipher-suites", kind: kindList, def: "",
		help: "Comma-separated IANA names of the allowed TLS 1.2 cipher suites. If empty, Go's " +
			"defaults are used."},
	{group: groupSecurity, name: "cors", kind: kindList, def: "", field: "CORS",
		help: "Comma-separated origins of other web pages that may call this member, such as " +
			"https://admin.example.com. '*' allows all."},
	{group: groupSecurity, name: "host-whitelist", kind: kindList, def: "*", field: "HostWhitelist",
		help: "Comma-separated host names allowed in the Host header of HTTP requests without " +
			"TLS. '*' or an empty list allows all."},
	{group: groupSecurity, name: "tls-min-version", kind: kindString, def: "TLS1.2",
		help: "Minimum TLS version: TLS1.2 or TLS1.3."},
	{group: groupSecurity, name: "tls-max-version", kind: kindString, def: "",
		help: "Maximum TLS version: TLS1.2 or TLS1.3. If empty, Go's default is used."},
	{group: groupSecurity, name: "peer-skip-client-san-verification", kind: kindBool, def: "false",
		help: "Do not check a peer's source address against the SANs of its certificate, and " +
			"accept one without SANs. Use this behind NAT, with --peer-cert-allowed-cn."},

	{group: groupAuth, name: "auth-token", kind: kindString, def: "simple", field: "AuthToken",
		help: "Type of authentication token: 'simple', or " +
			"'jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=10m'."},
	{group: groupAuth, name: "bcrypt-cost", kind: kindUint, def: "10", field: "BcryptCost",
		help: "bcrypt cost for password hashes, from 4 to 31. Each step doubles the CPU time."},
	{group: groupAuth, name: "auth-token-ttl", kind: kindUint, def: "300",
		help: "Idle time after which a simple token expires, in seconds."},

	{group: groupMonitoring, name: "enable-pprof", kind: kindBool, def: "false",
		help: "Serve Go runtime profiles under /debug/pprof/, without a login."},
	{group: groupMonitoring, name: "metrics", kind: kindString, def: "basic",
		help: "Level of detail: 'basic', or 'extensive' to add gRPC latency histograms."},
	{group: groupMonitoring, name: "listen-metrics-urls", kind: kindURLs, def: "",
		field: "ListenMetricsURLs",
		help: "Comma-separated additional URLs for /metrics, /health, /livez and /readyz. They " +
			"respond even while the member loads its data."},

	{group: groupLogging, name: "logger", kind: kindString, def: "zap",
		help: "Logging library. Only 'zap' is supported."},
	{group: groupLogging, name: "log-outputs", kind: kindList, def: "default",
		help: "Comma-separated log destinations: 'default', 'stderr', 'stdout' or file paths. " +
			"Use 'systemd/journal' for journald."},
	{group: groupLogging, name: "log-level", kind: kindString, def: "info",
		help: "Minimum log level: debug, info, warn, error, panic or fatal."},
	{group: groupLogging, name: "log-format", kind: kindString, def: "json",
		help: "Log format: 'json' or 'console'. If it is not set, a terminal gets plain text."},
	{group: groupLogging, name: "enable-log-rotation", kind: kindBool, def: "false",
		help: "Rotate the log file. --log-outputs must name exactly one file."},
	{group: groupLogging, name: "log-rotation-config-json", kind: kindString,
		def:  `{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}`,
		help: "Log rotation settings, as JSON. maxsize is in MiB, and maxage in days."},
	{group: groupLogging, name: "warning-unary-request-duration", kind: kindDuration, def: "300ms",
		field: "WarnUnaryDuration",
		help:  "Log a warning for unary requests that take longer than this. 0 means the default."},

	{group: groupTracing, name: "enable-distributed-tracing", kind: kindBool, def: "false",
		help: "Export spans of unary requests to an OpenTelemetry collector. Set it on all " +
			"members, because each exports its own spans."},
	{group: groupTracing, name: "distributed-tracing-address", kind: kindString, def: "localhost:4317",
		help: "HOST:PORT of the collector. The protocol is OTLP over gRPC, without TLS."},
	{group: groupTracing, name: "distributed-tracing-service-name", kind: kindString, def: "etcd",
		help: "Service name in traces. Use the same value on all members."},
	{group: groupTracing, name: "distributed-tracing-instance-id", kind: kindString, def: "",
		help: "Instance ID in traces. If empty, --name is used."},
	{group: groupTracing, name: "distributed-tracing-sampling-rate", kind: kindInt, def: "0",
		help: "Number of requests sampled per million. Requests that the client traces (with a " +
			"traceparent header) are always sampled."},

	{group: groupFeatures, name: "corrupt-check-time", kind: kindDuration, def: "0s",
		help: "Interval between corruption checks, which cannot be disabled. With 0, members " +
			"compare state hashes every 10 s and verify on-disk checksums every hour."},
	{group: groupFeatures, name: "compact-hash-check-time", kind: kindDuration, def: "1m0s",
		help: "Interval between comparisons of the members' compaction hashes. Requires " +
			"--feature-gates=CompactHashCheck=true."},
	{group: groupFeatures, name: "compaction-batch-limit", kind: kindInt, def: "1000", support: noEffect, help: reasonIncrementalCompaction},
	{group: groupFeatures, name: "compaction-sleep-interval", kind: kindDuration, def: "0s", support: noEffect, help: reasonIncrementalCompaction},
	{group: groupFeatures, name: "watch-progress-notify-interval", kind: kindDuration, def: "10m0s",
		field: "WatchProgressInterval",
		help:  "Interval between progress notifications to idle watchers that requested them."},
	{group: groupFeatures, name: "warning-apply-duration", kind: kindDuration, def: "100ms",
		field: "WarnApplyDuration",
		help: "Log a warning, and increment etcd_server_slow_apply_total, when applying an entry " +
			"takes longer than this. 0 means the default."},
	{group: groupFeatures, name: "bootstrap-defrag-threshold-megabytes", kind: kindUint, def: "0", support: noEffect, help: reasonNoBackend},
	{group: groupFeatures, name: "max-learners", kind: kindInt, def: "1", field: "MaxLearners",
		help: "Maximum number of learners in the cluster."},
	{group: groupFeatures, name: "downgrade-check-time", kind: kindDuration, def: "5s", support: noEffect,
		help: "detcd does not poll the downgrade status"},
	{group: groupFeatures, name: "snapshot-catchup-entries", kind: kindUint, def: "5000",
		field: "CatchUpEntries",
		help:  "Number of applied Raft log entries kept for slow followers to catch up from."},

	{group: groupUnsafe, name: "force-new-cluster", kind: kindBool, def: "false",
		field: "ForceNewCluster",
		help: "Turn this member into a single-member cluster with its current data. Use it only " +
			"after permanent quorum loss, and remove it afterwards. --recover is safer. See " +
			"docs/offline.md."},
	{group: groupUnsafe, name: "unsafe-no-fsync", kind: kindBool, def: "false",
		field: "UnsafeNoFsync",
		help: "Disable fsync. For tests only: a power loss or OS crash loses acknowledged " +
			"writes, and can corrupt the data."},

	{group: groupDetcd, name: "alarm-auto-disarm", kind: kindBool, def: "true",
		help: "Clear the NOSPACE alarm automatically once there is enough free space. If false, " +
			"it must be disarmed manually, as in etcd."},
	{group: groupDetcd, name: "ui", kind: kindBool, def: "false", field: "UI",
		help: "Serve the web UI under /ui/. It acts with the permissions of the logged-in user. " +
			"Requires --enable-grpc-gateway."},
	{group: groupDetcd, name: "learner-auto-promote", kind: kindBool, def: "false",
		field: "PromoteLearners",
		help: "Promote a learner automatically once it has kept up with the leader for 5 s. Set " +
			"it on all members, because the leader's setting applies."},
	{group: groupDetcd, name: "avoid-leadership", kind: kindBool, def: "false",
		field: "AvoidLeadership",
		help: "Campaign last, and as leader transfer leadership to a healthy member without this " +
			"flag. For a member in a distant site. It still leads if no such member is healthy " +
			"and as near."},
	{group: groupDetcd, name: "client-cert-allowed-cn", kind: kindList, def: "",
		help: "Comma-separated common names. A client certificate must have one of them. etcd has " +
			"this only in its configuration file, as allowed-cn of client-transport-security."},
	{group: groupDetcd, name: "request-log", kind: kindString, def: "", field: "RequestLog",
		help: "Write a JSON line per call to --log-outputs: 'denials', 'writes' (and denials) " +
			"or 'all'. See docs/security.md."},
	{group: groupDetcd, name: "request-log-prefix", kind: kindString, def: "",
		field: "RequestLogPrefix",
		help: "Omit calls from the request log if all their keys are outside this prefix. Calls " +
			"without keys, such as auth and member changes, are still logged."},
	{group: groupDetcd, name: "memory-limit", kind: kindSize, def: "0", field: "MemoryLimit",
		help: "Memory limit, such as 2GiB. Requests in flight share up to three quarters. " +
			"The member refuses to start if its data does not fit. 0 uses the cgroup limit, " +
			"and a negative value disables the limit. See docs/sizing.md."},
	{group: groupDetcd, name: "memory-budget-bytes", kind: kindBytes, def: "0", field: "MemoryBudget",
		help: "Memory for keys, small values and history. Above it, values of 256 bytes or more " +
			"move to disk. The value cache takes at most a quarter. " +
			"0 means half the memory limit, or a quarter of the machine's memory " +
			"without a limit, with 12 MiB of it for history. A negative value disables the " +
			"budget."},
	{group: groupDetcd, name: "retain-log", kind: kindString, def: "",
		help: "WAL retention for point-in-time recovery with 'detcdutl restore': a duration " +
			"(24h), a size (10GiB), or both (24h,10GiB), whichever is reached first. See " +
			"docs/undo.md."},
	{group: groupDetcd, name: "backup-to", kind: kindString, def: "", field: "BackupTo",
		help: "Enable continuous backup to s3://BUCKET/PREFIX or file:///DIRECTORY. The leader " +
			"uploads, so use the same value on all members. See docs/backup-restore.md."},
	{group: groupDetcd, name: "backup-keep", kind: kindPeriod, def: "168h0m0s", field: "BackupKeep",
		help: "Backup retention period, such as 30d. At least three full backups stay. " +
			"0 keeps backups forever."},
	{group: groupDetcd, name: "backup-snapshot-interval", kind: kindPeriod, def: "24h0m0s",
		help: "How often to upload a snapshot file for etcdutl, which is uncompressed. 0 uploads " +
			"none. detcdutl restores without these files."},
	{group: groupDetcd, name: "backup-recipient", kind: kindList, def: "", field: "BackupRecipients",
		help: "Encrypt backups to these comma-separated public keys (age1... or ssh-...) or key " +
			"files. Any one of the private keys can restore them. The flag can be repeated."},
	{group: groupDetcd, name: "backup-metadata-credentials", kind: kindBool, def: "false",
		field: "BackupMetadataCredentials",
		help: "Allow fetching S3 credentials from the cloud metadata service (EC2, ECS, EKS Pod " +
			"Identity) if no others are found. See docs/object-storage.md."},
	{group: groupDetcd, name: "follow", kind: kindList, def: "",
		help: "Run as a shadow cluster that replicates a running etcd, the source. List the " +
			"client URLs of all source members, with ports and without a load balancer. Start " +
			"all members with the same value and empty data directories. See docs/shadow.md."},
	{group: groupDetcd, name: "follow-cacert", kind: kindString, def: "", field: "FollowCACert",
		help: "Path to the CA bundle that verifies the source. If empty, the system's CAs are " +
			"used."},
	{group: groupDetcd, name: "follow-cert", kind: kindString, def: "", field: "FollowCert",
		help: "Path to the client certificate for the source. The TLS files are read at each new " +
			"connection."},
	{group: groupDetcd, name: "follow-key", kind: kindString, def: "", field: "FollowKey",
		help: "Path to the private key for --follow-cert."},
	{group: groupDetcd, name: "follow-user", kind: kindString, def: "", field: "FollowUser",
		help: "User with the root role on the source, unless --follow-cert names one. It may be " +
			"set while the source has authentication disabled."},
	{group: groupDetcd, name: "follow-password-file", kind: kindString, def: "",
		field: "FollowPasswordFile",
		help:  "Path to a file with the password for --follow-user. It is read at each login."},
	{group: groupDetcd, name: "follow-compare-interval", kind: kindPeriod, def: "10m0s",
		field: "FollowCompare",
		help: "Interval at which hashes are compared with the source, and users are copied from " +
			"etcd 3.4. Each time, one source member reads all its data."},
	{group: groupDetcd, name: "repair-from-peers", kind: kindBool, def: "false",
		field: "RepairFromPeers",
		help: "If this member's data is corrupt or lost, rejoin under a new member ID and " +
			"replicate the data from the peers, which must have quorum. The old files are kept. " +
			"It has no effect on intact data. See docs/disaster-recovery.md."},
	{group: groupDetcd, name: "recover", kind: kindString, def: "",
		help: "Form a new cluster after a disaster, once: 'NAME from=survivors', 'NAME from=URL' " +
			"of a bucket, or 'NAME from=PATH' of a snapshot file. Give all members the same " +
			"value. The old files are kept. See docs/disaster-recovery.md."},
	{group: groupDetcd, name: "recover-file", kind: kindString, def: "",
		help: "File with the value of --recover. It may be missing or empty. A running member " +
			"follows its changes, and stops serving for a recovery that has not run."},

	{group: groupDeprecated, name: "experimental-initial-corrupt-check", kind: kindBool, def: "false",
		help: "Alias of --feature-gates=InitialCorruptCheck=true."},
	{group: groupDeprecated, name: "experimental-corrupt-check-time", kind: kindDuration, def: "0s", alias: "corrupt-check-time"},
	{group: groupDeprecated, name: "experimental-compact-hash-check-enabled", kind: kindBool, def: "false",
		help: "Alias of --feature-gates=CompactHashCheck=true."},
	{group: groupDeprecated, name: "experimental-compact-hash-check-time", kind: kindDuration, def: "1m0s", alias: "compact-hash-check-time"},
	{group: groupDeprecated, name: "experimental-enable-v2v3", kind: kindString, def: "", support: unsupported, help: "there is no v2 API"},
	{group: groupDeprecated, name: "experimental-backend-bbolt-freelist-type", kind: kindString, def: "map", alias: "backend-bbolt-freelist-type"},
	{group: groupDeprecated, name: "experimental-enable-lease-checkpoint", kind: kindBool, def: "false",
		support: noEffect,
		help:    "remaining lease TTLs are always checkpointed"},
	{group: groupDeprecated, name: "experimental-enable-lease-checkpoint-persist", kind: kindBool, def: "false",
		support: noEffect,
		help:    "remaining lease TTLs are always checkpointed"},
	{group: groupDeprecated, name: "experimental-compaction-batch-limit", kind: kindInt, def: "1000", alias: "compaction-batch-limit"},
	{group: groupDeprecated, name: "experimental-compaction-sleep-interval", kind: kindDuration, def: "0s", alias: "compaction-sleep-interval"},
	{group: groupDeprecated, name: "experimental-peer-skip-client-san-verification", kind: kindBool, def: "false", alias: "peer-skip-client-san-verification"},
	{group: groupDeprecated, name: "experimental-watch-progress-notify-interval", kind: kindDuration, def: "10m0s", alias: "watch-progress-notify-interval"},
	{group: groupDeprecated, name: "experimental-downgrade-check-time", kind: kindDuration, def: "5s", alias: "downgrade-check-time"},
	{group: groupDeprecated, name: "experimental-warning-apply-duration", kind: kindDuration, def: "100ms", alias: "warning-apply-duration"},
	{group: groupDeprecated, name: "experimental-warning-unary-request-duration", kind: kindDuration, def: "300ms", alias: "warning-unary-request-duration"},
	{group: groupDeprecated, name: "experimental-memory-mlock", kind: kindBool, def: "false", alias: "memory-mlock"},
	{group: groupDeprecated, name: "experimental-txn-mode-write-with-shared-buffer", kind: kindBool, def: "true", support: noEffect, help: reasonNoBackend},
	{group: groupDeprecated, name: "experimental-bootstrap-defrag-threshold-megabytes", kind: kindUint, def: "0", alias: "bootstrap-defrag-threshold-megabytes"},
	{group: groupDeprecated, name: "experimental-max-learners", kind: kindInt, def: "1", alias: "max-learners"},
	{group: groupDeprecated, name: "experimental-wait-cluster-ready-timeout", kind: kindDuration, def: "5s",
		support: noEffect,
		help:    "the wait for the cluster at startup is not configurable"},
	{group: groupDeprecated, name: "experimental-snapshot-catchup-entries", kind: kindUint, def: "5000", alias: "snapshot-catchup-entries"},
	{group: groupDeprecated, name: "experimental-stop-grpc-service-on-defrag", kind: kindBool, def: "false", support: noEffect, help: "defragmentation does not interrupt the service"},
	{group: groupDeprecated, name: "experimental-set-member-localaddr", kind: kindBool, def: "false",
		help: "Alias of --feature-gates=SetMemberLocalAddr=true."},
	{group: groupDeprecated, name: "experimental-enable-distributed-tracing", kind: kindBool, def: "false", alias: "enable-distributed-tracing"},
	{group: groupDeprecated, name: "experimental-distributed-tracing-address", kind: kindString, def: "localhost:4317", alias: "distributed-tracing-address"},
	{group: groupDeprecated, name: "experimental-distributed-tracing-service-name", kind: kindString, def: "etcd", alias: "distributed-tracing-service-name"},
	{group: groupDeprecated, name: "experimental-distributed-tracing-instance-id", kind: kindString, def: "", alias: "distributed-tracing-instance-id"},
	{group: groupDeprecated, name: "experimental-distributed-tracing-sampling-rate", kind: kindInt, def: "0", alias: "distributed-tracing-sampling-rate"},

	{group: groupDeprecated, name: "cluster-active-size", kind: kindAny, support: noEffect, help: reasonObsolete},
	{group: groupDeprecated, name: "cluster-remove-delay", kind: kindAny, support: noEffect, help: reasonObsolete},
	{group: groupDeprecated, name: "cluster-sync-interval", kind: kindAny, support: noEffect, help: reasonObsolete},
	{group: groupDeprecated, name: "config", kind: kindAny, support: noEffect, help: reasonObsolete},
	{group: groupDeprecated, name: "force", kind: kindAny, support: noEffect, help: reasonObsolete},
	{group: groupDeprecated, name: "max-result-buffer", kind: kindAny, support: noEffect, help: reasonObsolete},
	{group: groupDeprecated, name: "max-retry-attempts", kind: kindAny, support: noEffect, help: reasonObsolete},
	{group: groupDeprecated, name: "peer-heartbeat-interval", kind: kindAny, support: noEffect, help: reasonObsolete},
	{group: groupDeprecated, name: "peer-election-timeout", kind: kindAny, support: noEffect, help: reasonObsolete},
	{group: groupDeprecated, name: "retry-interval", kind: kindAny, support: noEffect, help: reasonObsolete},
	{group: groupDeprecated, name: "snapshot", kind: kindAny, support: noEffect, help: reasonObsolete},
	{group: groupDeprecated, name: "v", kind: kindAny, support: noEffect, help: reasonObsolete},
	{group: groupDeprecated, name: "vv", kind: kindAny, support: noEffect, help: reasonObsolete},
}
