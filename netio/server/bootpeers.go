package server

import (
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/transport"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/port"
)

// This file has the requests that an uninitialized member sends to its peers, and their responses.

// encodedMemberList returns the member list for peers that request it. It returns nil until this
// member runs and is in the list.
func (s *instance) encodedMemberList() []byte {
	if !s.progress.running.Load() {
		return nil
	}
	v := s.driver.View()
	defer v.Release()
	if _, ok := v.Member(uint64(s.self)); !ok {
		return nil
	}
	b, err := proto.Marshal(&pb.MemberListResponse{Members: v.PBMembers()})
	if err != nil {
		s.log.Warn("failed to encode the member list", zap.Error(err))
	}
	return b
}

// fetchClusterInfo requests the cluster id and the member list from a peer URL.
func (s *instance) fetchClusterInfo(ctx context.Context, url string) (cluster uint64, members []*pb.Member, err error) {
	ctx, cancel := context.WithTimeout(ctx, transport.DialTimeoutFor(s.config.ElectionTimeout))
	defer cancel()
	cluster, memberList, err := transport.FetchMemberList(ctx, url, s.sockets.tls)
	list := &pb.MemberListResponse{}
	if err == nil {
		err = proto.Unmarshal(memberList, list)
	}
	return cluster, list.GetMembers(), err
}

// bootPeers sends the peer requests of startup, until ctx is done.
type bootPeers struct {
	*instance
	ctx   context.Context
	start time.Time
}

var _ boot.Others = bootPeers{}

// Prepare implements boot.Others. The peers may require a certificate.
func (p bootPeers) Prepare() error { return p.selfSign() }

// FetchMemberList implements boot.Others.
func (p bootPeers) FetchMemberList(url string) (cluster uint64, members []*pb.Member, err error) {
	return p.fetchClusterInfo(p.ctx, url)
}

// RequestReplacement implements boot.Others.
func (p bootPeers) RequestReplacement(url string, cluster uint64, old port.MemberID, req boot.ReplacementRequest) (string, error) {
	ctx, cancel := context.WithTimeout(p.ctx, transport.ReplaceTimeoutFor(p.config.ElectionTimeout))
	defer cancel()
	resp, err := transport.RequestReplacement(ctx, url, p.sockets.tls, cluster, old, req.Encode())
	return string(resp), err
}

// Wait implements boot.Others.
func (p bootPeers) Wait(delay time.Duration) error {
	select {
	case <-time.After(delay):
		return nil
	case <-p.ctx.Done():
		return p.ctx.Err()
	}
}

// Now implements boot.Others. It is never 0.
func (p bootPeers) Now() port.Instant { return port.Instant(time.Since(p.start)) + 1 }

// peerCheckDelay is how long a member that is not ready waits before it checks its peers' cluster
// id and its own peer URLs.
const peerCheckDelay = 2 * time.Second

// watchBootstrap diagnoses a bootstrap that hangs because peers with different flags belong to
// another cluster. It logs the difference, at doubling intervals. The member cannot know which
// flags are right, so it keeps waiting, as etcd does.
func (s *instance) watchBootstrap(identity boot.Identity) {
	for delay := peerCheckDelay; ; delay *= 2 {
		select {
		case <-time.After(delay):
		case <-s.ready:
			return
		case <-s.ctx.Done():
			return
		}
		if reason := s.bootFlags().DiagnoseBootstrap(bootPeers{s, s.ctx, time.Now()}, identity, s.driver.Status().Applied == 0); reason != "" {
			s.log.Warn("cluster ID mismatch: peers belong to a different cluster than this member", zap.String("reason", reason))
		}
	}
}

// checkPeerURLs warns if the cluster expects this member at other URLs than it advertises. As in
// etcd, the flag does not change them, and peers may dial a port on which nothing listens.
func (s *instance) checkPeerURLs() {
	select {
	case <-time.After(peerCheckDelay):
	case <-s.ready:
	case <-s.ctx.Done():
		return
	}
	v := s.driver.View()
	self, listed := v.Member(uint64(s.self))
	v.Release()
	flags := s.bootFlags()
	advertised := flags.AdvertisePeerURLs
	isListed := func(url string) bool { return slices.Contains(self.PeerURLs, url) }
	if listed && flags.Reachable && !slices.ContainsFunc(advertised, isListed) {
		s.log.Warn("the cluster lists this member with other peer URLs than "+
			"--initial-advertise-peer-urls. Peers dial the listed ones: check that they lead to "+
			"--listen-peer-urls",
			zap.Strings("listed", self.PeerURLs), zap.Strings("advertised", advertised))
	}
}
