package embedded

import (
	"context"
	"net"
	"net/url"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/embed"
	"github.com/detcd/detcd/netio/config"
)

// This file has the calls and the settings of 0.4.0, with their types. It only has to compile.
// Changing a line breaks users' programs.

var (
	_ func(context.Context, embed.Config) (*embed.Member, error) = embed.Start
	_ func(*embed.Member) *clientv3.Client                       = (*embed.Member).Client
	_ func(*embed.Member) []string                               = (*embed.Member).Endpoints
	_ func(*embed.Member) <-chan error                           = (*embed.Member).Failed
	_ func(*embed.Member) error                                  = (*embed.Member).Close
	_ func() config.Member                                       = config.Default
)

var _ = embed.Config{
	Dir:        string(""),
	ClientURLs: []string(nil),
	Listeners:  []net.Listener(nil),
	Logger:     (*zap.Logger)(nil),
	Adjust: func(c *config.Member) {
		c.Name = string("")
		c.DataDir = string("")
		c.WALDir = string("")
		c.ListenPeerURLs = []url.URL(nil)
		c.ListenClientURLs = []url.URL(nil)
		c.ListenClientHTTPURLs = []url.URL(nil)
		c.ListenMetricsURLs = []url.URL(nil)
		c.ClientListeners = []net.Listener(nil)
		c.AdvertisePeerURLs = []url.URL(nil)
		c.AdvertiseClientURLs = []url.URL(nil)
		c.ReusePort = bool(false)
		c.ReuseAddress = bool(false)
		c.InitialCluster = string("")
		c.InitialClusterToken = string("")
		c.Discovery.Domain = string("")
		c.Discovery.Service = string("")
		c.JoinExisting = bool(false)
		c.RepairFromPeers = bool(false)
		c.ForceNewCluster = bool(false)
		c.MaxLearners = int(0)
		c.StrictReconfig = bool(false)
		c.PromoteLearners = bool(false)
		c.AvoidLeadership = bool(false)
		c.History.Time = time.Duration(0)
		c.History.Revisions = int64(0)
		c.HeartbeatInterval = time.Duration(0)
		c.ElectionTimeout = time.Duration(0)
		c.PreVote = bool(false)
		c.SnapshotEntries = uint64(0)
		c.RetainLog.For = time.Duration(0)
		c.RetainLog.Bytes = int64(0)
		c.CatchUpEntries = uint64(0)
		c.QuotaBytes = int64(0)
		c.MemoryLimit = int64(0)
		c.MemoryBudget = int64(0)
		c.KeepAlarms = bool(false)
		c.MaxTxnOps = uint(0)
		c.MaxRequestBytes = uint(0)
		c.MaxConcurrentStreams = uint32(0)
		c.KeepAliveMinTime = time.Duration(0)
		c.KeepAliveInterval = time.Duration(0)
		c.KeepAliveTimeout = time.Duration(0)
		c.WarnUnaryDuration = time.Duration(0)
		c.WarnApplyDuration = time.Duration(0)
		c.WatchProgressInterval = time.Duration(0)
		c.SetMemberLocalAddr = bool(false)
		c.InitialCorruptCheck = bool(false)
		c.CorruptCheckTime = time.Duration(0)
		c.CompactHashCheckTime = time.Duration(0)
		c.ClientTLS.CertFile = string("")
		c.ClientTLS.KeyFile = string("")
		c.ClientTLS.DialCertFile = string("")
		c.ClientTLS.DialKeyFile = string("")
		c.ClientTLS.TrustedCAFile = string("")
		c.ClientTLS.ClientCertAuth = bool(false)
		c.ClientTLS.CRLFile = string("")
		c.ClientTLS.AllowedCNs = []string(nil)
		c.ClientTLS.AllowedHostnames = []string(nil)
		c.ClientTLS.ServerName = string("")
		c.ClientTLS.CheckAddress = bool(false)
		c.ClientTLS.Auto = bool(false)
		c.ClientTLS.AutoYears = uint(0)
		c.ClientTLS.CipherSuites = []uint16(nil)
		c.ClientTLS.MinVersion = uint16(0)
		c.ClientTLS.MaxVersion = uint16(0)
		c.PeerTLS = c.ClientTLS
		c.Gateway = bool(false)
		c.Profiles = bool(false)
		c.ExtensiveMetrics = bool(false)
		c.AuthToken = string("")
		c.AuthTokenTTL = time.Duration(0)
		c.BcryptCost = int(0)
		c.CORS = []string(nil)
		c.HostWhitelist = []string(nil)
		c.Tracing.Address = string("")
		c.Tracing.Service = string("")
		c.Tracing.Instance = string("")
		c.Tracing.PerMillion = int64(0)
		c.Tracing.Logger = (*zap.Logger)(nil)
		c.Logger = (*zap.Logger)(nil)
		c.BackupTo = string("")
		c.BackupKeep = time.Duration(0)
		c.BackupRecipients = []string(nil)
		c.BackupMetadataCredentials = bool(false)
		c.Follow = []string(nil)
		c.FollowCACert = string("")
		c.FollowCert = string("")
		c.FollowKey = string("")
		c.FollowUser = string("")
		c.FollowPasswordFile = string("")
		c.FollowCompare = time.Duration(0)
		c.UnsafeNoFsync = bool(false)
		c.CampaignAtStart = bool(false)
		c.BackupOff = bool(false)
		c.BackupSnapshotInterval = time.Duration(0)
		c.UI = bool(false)
		c.RequestLog = string("")
		c.RequestLogPrefix = string("")
		c.Discovery.Registry.Token = string("")
		c.Discovery.Registry.Endpoints = []string(nil)
		c.Discovery.Registry.ConfigSpec = clientv3.ConfigSpec{}
	},
}
