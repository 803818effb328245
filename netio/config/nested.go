package config

import (
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// TLS holds the settings for client or for peer connections.
type TLS struct {
	// CertFile and KeyFile are the local certificate and its key.
	CertFile, KeyFile string
	// DialCertFile and DialKeyFile, if set, replace them when this member dials.
	DialCertFile, DialKeyFile string
	// TrustedCAFile holds the CAs for remote certificates, and makes client certificates mandatory,
	// as in etcd. If empty, the system's CAs verify servers. ClientCertAuth, CRLFile and the
	// allowed names need it. ClientCertAuth makes a client's common name its user.
	TrustedCAFile  string
	ClientCertAuth bool
	// CRLFile lists revoked certificates. If AllowedCNs or AllowedHostnames is set, the remote
	// certificate must have one of those names.
	CRLFile                      string
	AllowedCNs, AllowedHostnames []string
	// ServerName, if set, is the name to verify when dialling, instead of the URL's host.
	ServerName string
	// CheckAddress verifies the client's source address against its certificate, unless that names
	// no address or host.
	CheckAddress bool
	// AllowNamelessPeers accepts peer certificates that name no address or host. Applications have
	// such certificates, so they are otherwise accepted only by an allowed name.
	AllowNamelessPeers bool
	// Auto generates a self-signed certificate at the first start, valid for AutoYears, unless
	// CertFile is set. No CA signs such certificates, so they are not verified when dialling.
	Auto      bool
	AutoYears uint
	// CipherSuites are the ids for TLS 1.2; if empty, Go's defaults apply. MinVersion and
	// MaxVersion are as in crypto/tls, and default to TLS 1.2 and Go's maximum.
	CipherSuites           []uint16
	MinVersion, MaxVersion uint16
}

// Discovery finds a new cluster's initial members. The zero value disables it.
type Discovery struct {
	// Domain has the SRV records _etcd-server._tcp, and _etcd-server-ssl._tcp for members with TLS.
	// Service, unless empty, is appended to the service name after a "-".
	Domain, Service string
	// Registry is used if it has endpoints.
	Registry Registry
}

// Registry is etcd's v3 discovery service: another cluster, in which each member registers itself.
type Registry struct {
	clientv3.ConfigSpec
	// Token names the new cluster.
	Token string
}

// Tracing configures the export of spans.
type Tracing struct {
	// Address is the collector's host:port, for OTLP over gRPC without TLS.
	Address string
	// Service is the same for all members, and Instance unique to each.
	Service, Instance string
	// PerMillion is the sampling rate for new traces. Requests that the client traces are always
	// traced.
	PerMillion int64
	// Logger, if not nil, receives export failures in place of Member.Logger.
	Logger *zap.Logger
}

// History configures auto-compaction. At most one field may be set. The zero value disables it.
type History struct {
	// Time keeps the revisions that were readable this long ago (etcd's mode periodic).
	Time time.Duration
	// Revisions keeps this many revisions before the current one (etcd's mode revision).
	Revisions int64
}

// Retained limits the old WAL segments and snapshots that a member keeps. If both fields are set,
// the stricter one applies.
type Retained struct {
	// For is the retention period. Zero means no limit by age.
	For time.Duration
	// Bytes limits the total size of the WAL, the snapshots, and the value files that only these
	// refer to. Zero means no limit by size.
	Bytes int64
}
