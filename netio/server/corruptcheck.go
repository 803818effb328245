package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"github.com/detcd/detcd/statemachine/logentry"
)

const (
	// peerHashTimeout bounds the wait for the other members' hashes.
	peerHashTimeout = 2 * time.Second
	// peerHashRetryInterval is the delay before retrying a peer that is not ready.
	peerHashRetryInterval = 20 * time.Millisecond
	// maxPeerHashBytes bounds a response.
	maxPeerHashBytes = 1 << 10
)

// ErrInconsistent is delivered by Failed if the initial corruption check fails.
var ErrInconsistent = errors.New("found data inconsistency with peers")

// checkHashes runs the initial corruption check, if enabled, before clients are served. It returns
// false if the member has failed it.
//
// Two hashes cannot show which member is right, so the check passes if at least as many peers agree
// as differ. A correct member can thus still start beside a corrupt one. Peers that do not respond,
// or have another compaction revision, are skipped.
func (s *instance) checkHashes() bool {
	if !s.config.InitialCorruptCheck {
		return true
	}
	v := s.driver.View()
	defer v.Release()
	peers := slices.DeleteFunc(slices.Clone(v.Members()), func(m logentry.MemberInfo) bool {
		return m.ID == uint64(s.self) || len(m.ClientURLs) == 0
	})
	if len(peers) == 0 {
		s.log.Info("skipped initial corruption check: no other member has started")
		return true
	}
	rev := v.Revision()
	hash, compacted, err := v.HashKV(rev)
	if err != nil {
		s.log.Warn("failed to run initial corruption check", zap.Error(err))
		return true
	}
	var agree, differ, skipped []string
	for i, h := range s.fetchPeerHashes(peers, rev) {
		member := fmt.Sprintf("%x", peers[i].ID)
		if h.err == nil && h.compacted != compacted {
			h.err = fmt.Errorf("it has compacted to revision %d, and this member to %d", h.compacted, compacted)
		}
		switch {
		case h.err != nil:
			s.log.Warn("failed to fetch the KV hash of a peer", zap.String("member", member), zap.Error(h.err))
			skipped = append(skipped, member)
		case h.hash == hash:
			agree = append(agree, member)
		default:
			differ = append(differ, member)
		}
	}
	fields := []zap.Field{
		zap.Int64("revision", rev), zap.Uint32("hash", hash),
		zap.Strings("agree", agree), zap.Strings("differ", differ), zap.Strings("left-out", skipped),
	}
	switch {
	case len(skipped) == len(peers):
		s.log.Warn("skipped initial corruption check: no peer returned its hash; compare with "+
			"`detcdctl endpoint hashkv --cluster`", fields...)
		return true
	case len(differ) == 0:
		s.log.Info("initial corruption check passed", fields...)
		return true
	case len(agree) >= len(differ):
		s.log.Error("KV hash mismatch with some peers, but at least as many agree with this "+
			"member; compare with `detcdctl endpoint hashkv --cluster`", fields...)
		return true
	}
	s.fail(fmt.Errorf("%w: at revision %d the local KV hash is %d; members %v differ, and "+
		"members %v agree. Nothing was served or changed. Compare with `detcdctl endpoint hashkv "+
		"--cluster`", ErrInconsistent, rev, hash, differ, agree))
	return false
}

// peerHash is a peer's KV hash up to a revision, or the error of fetching it.
type peerHash struct {
	hash      uint32
	compacted int64
	err       error
}

// fetchPeerHashes fetches the members' hashes concurrently, and returns them in the same order.
// Like etcd, it uses peer URLs: a member has no auth token for a client URL.
func (s *instance) fetchPeerHashes(members []logentry.MemberInfo, rev int64) []peerHash {
	ctx, cancel := context.WithTimeout(s.ctx, peerHashTimeout)
	defer cancel()
	hashes := make([]peerHash, len(members))
	var wg sync.WaitGroup
	for i := range members {
		wg.Go(func() { hashes[i] = s.fetchPeerHash(ctx, &members[i], rev) })
	}
	wg.Wait()
	return hashes
}

// errPeerNotReady means that a peer is starting, lagging, or busy with another hash.
var errPeerNotReady = errors.New("the peer is not ready")

// fetchPeerHash tries each of a member's peer URLs, and retries while it is not ready.
func (s *instance) fetchPeerHash(ctx context.Context, m *logentry.MemberInfo, rev int64) peerHash {
	for {
		fetchErr := errors.New("no peer URL responded")
		for _, url := range m.PeerURLs {
			r, err := s.requestHashKV(ctx, url, m.ID, rev)
			if err == nil {
				return peerHash{hash: r.GetHash(), compacted: r.GetCompactRevision()}
			}
			fetchErr = fmt.Errorf("%w; %s: %w", fetchErr, url, err)
		}
		if !errors.Is(fetchErr, errPeerNotReady) {
			return peerHash{err: fetchErr}
		}
		select {
		case <-time.After(peerHashRetryInterval):
		case <-ctx.Done():
			return peerHash{err: fetchErr}
		}
	}
}

// requestHashKV requests the hash at one URL, and checks that the expected member responded.
func (s *instance) requestHashKV(ctx context.Context, url string, member uint64, rev int64) (*pb.HashKVResponse, error) {
	reqBody := strings.NewReader(fmt.Sprintf(`{"revision":%d}`, rev))
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://member"+hashPath, reqBody)
	if err != nil {
		return nil, err
	}
	httpResp, err := s.peers.PeerRoundTrip(url, r)
	if err != nil {
		return nil, err
	}
	defer httpResp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(httpResp.Body, maxPeerHashBytes))
	text := strings.TrimSpace(string(body))
	switch {
	case err != nil:
		return nil, err
	case httpResp.StatusCode == http.StatusServiceUnavailable:
		return nil, fmt.Errorf("%w: %s", errPeerNotReady, text)
	case httpResp.StatusCode == http.StatusNotFound:
		return nil, errors.New("the peer's version is too old to report its hash")
	case httpResp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("%s: %s", httpResp.Status, text)
	}
	resp := &pb.HashKVResponse{}
	if err := json.Unmarshal(body, resp); err != nil {
		return nil, err
	}
	h := resp.GetHeader()
	if h.GetClusterId() != s.driver.Status().ClusterID || h.GetMemberId() != member {
		return nil, fmt.Errorf("the peer URL belongs to member %x of cluster %x", h.GetMemberId(), h.GetClusterId())
	}
	return resp, nil
}
