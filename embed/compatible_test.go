package embed_test

import (
	"context"
	"net"
	"net/url"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/detcd/detcd/embed"
	"github.com/detcd/detcd/mark/suite"
	"github.com/detcd/detcd/netio/discovery"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/netio/tls"
	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/node"
)

// This file is a program as others have written them. It names all that package embed shows, with its
// types. The compiler compares. So lines may be added here, for what is new, but none may change.

var (
	_ func(context.Context, embed.Config) (*embed.Member, error) = embed.Start
	_ func(*embed.Member) *clientv3.Client                       = (*embed.Member).Client
	_ func(*embed.Member) []string                               = (*embed.Member).Endpoints
	_ func(*embed.Member) <-chan error                           = (*embed.Member).Failed
	_ func(*embed.Member) error                                  = (*embed.Member).Close
	_ func() server.Config                                       = server.DefaultConfig
)

// everything sets each field that a member can be told, by its name in a literal.
var everything = embed.Config{
	Dir:        string(""),
	ClientURLs: []string(nil),
	Listeners:  []net.Listener(nil),
	Logger:     (*zap.Logger)(nil),
	Adjust: func(c *server.Config) {
		*c = server.Config{
			Name:                  string(""),
			DataDir:               string(""),
			WALDir:                string(""),
			ListenPeerURLs:        []url.URL(nil),
			ListenClientURLs:      []url.URL(nil),
			ListenClientHTTPURLs:  []url.URL(nil),
			ListenMetricsURLs:     []url.URL(nil),
			ClientListeners:       []net.Listener(nil),
			AdvertisePeerURLs:     []url.URL(nil),
			AdvertiseClientURLs:   []url.URL(nil),
			ReusePort:             bool(false),
			ReuseAddress:          bool(false),
			InitialCluster:        string(""),
			InitialClusterToken:   string(""),
			Discovery:             discovery.Config{Domain: string(""), Service: string("")},
			JoinExisting:          bool(false),
			RepairFromPeers:       bool(false),
			RepairCommand:         string(""),
			ForceNewCluster:       bool(false),
			MaxLearners:           int(0),
			StrictReconfig:        bool(false),
			PromoteLearners:       bool(false),
			AvoidLeadership:       bool(false),
			History:               node.History{Time: time.Duration(0), Revisions: int64(0)},
			HeartbeatInterval:     time.Duration(0),
			ElectionTimeout:       time.Duration(0),
			PreVote:               bool(false),
			SnapshotEntries:       uint64(0),
			RetainLog:             node.Retained{For: time.Duration(0), Bytes: int64(0)},
			CatchUpEntries:        uint64(0),
			QuotaBytes:            int64(0),
			MemoryLimit:           int64(0),
			MemoryBudget:          int64(0),
			KeepAlarms:            bool(false),
			MaxTxnOps:             uint(0),
			MaxRequestBytes:       uint(0),
			MaxConcurrentStreams:  uint32(0),
			KeepAliveMinTime:      time.Duration(0),
			KeepAliveInterval:     time.Duration(0),
			KeepAliveTimeout:      time.Duration(0),
			WarnUnaryDuration:     time.Duration(0),
			WarnApplyDuration:     time.Duration(0),
			WatchProgressInterval: time.Duration(0),
			SetMemberLocalAddr:    bool(false),
			InitialCorruptCheck:   bool(false),
			CorruptCheckTime:      time.Duration(0),
			CompactHashCheckTime:  time.Duration(0),
			ClientTLS: tls.Config{
				CertFile:         string(""),
				KeyFile:          string(""),
				DialCertFile:     string(""),
				DialKeyFile:      string(""),
				TrustedCAFile:    string(""),
				ClientCertAuth:   bool(false),
				CRLFile:          string(""),
				AllowedCNs:       []string(nil),
				AllowedHostnames: []string(nil),
				ServerName:       string(""),
				CheckAddress:     bool(false),
				Auto:             bool(false),
				AutoYears:        uint(0),
				CipherSuites:     []uint16(nil),
				MinVersion:       uint16(0),
				MaxVersion:       uint16(0),
			},
			PeerTLS:          tls.Config{},
			Gateway:          bool(false),
			Profiles:         bool(false),
			ExtensiveMetrics: bool(false),
			AuthToken:        string(""),
			AuthTokenTTL:     time.Duration(0),
			BcryptCost:       int(0),
			CORS:             []string(nil),
			HostWhitelist:    []string(nil),
			Tracing: tracing.Config{
				Address:    string(""),
				Service:    string(""),
				Instance:   string(""),
				PerMillion: int64(0),
				Logger:     (*zap.Logger)(nil),
			},
			Logger: (*zap.Logger)(nil),

			BackupTo:                  string(""),
			BackupKeep:                time.Duration(0),
			BackupRecipients:          []string(nil),
			BackupMetadataCredentials: bool(false),

			Follow:             []string(nil),
			FollowCACert:       string(""),
			FollowCert:         string(""),
			FollowKey:          string(""),
			FollowUser:         string(""),
			FollowPasswordFile: string(""),
			FollowCompare:      time.Duration(0),
		}
	},
}

// What a program changes by Adjust has its effect, whichever part of a member reads it.
func TestStart_DoesWhatAProgramHasSet(t *testing.T) {
	everything.Adjust(&server.Config{})
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	m, err := embed.Start(ctx, embed.Config{Adjust: func(c *server.Config) {
		c.Name, c.InitialCluster = "one", "one=http://localhost:2380"
		c.MaxTxnOps = 1
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	members, err := m.Client().MemberList(ctx)
	if err != nil || len(members.Members) != 1 || members.Members[0].Name != "one" {
		t.Errorf("members %v, %v", members, err)
	}
	if _, err := m.Client().Txn(ctx).Then(clientv3.OpGet("a"), clientv3.OpGet("b")).Commit(); err == nil {
		t.Error("two operations in a transaction, where one is allowed")
	}
}
