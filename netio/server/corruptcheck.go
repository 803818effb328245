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

	"github.com/detcd/detcd/statemachine"
)

const (
	// peerHashTimeout bounds the wait for the other members' hashes.
	peerHashTimeout = 2 * time.Second
	// peerHashRetryInterval is the time until a member is asked again that can't tell yet.
	peerHashRetryInterval = 20 * time.Millisecond
	// maxPeerHashBytes bounds an answer.
	maxPeerHashBytes = 1 << 10
)

// ErrInconsistent is what Failed delivers when the first look at the other members' keys shows that this one's differ.
var ErrInconsistent = errors.New("found data inconsistency with peers")

// checkHashes compares this member's keys with those of the other members, before clients are served, if the configuration asks for it. False: they differ, and the member has failed.
//
// Who is right can't be seen from two hashes. So the member goes on only if at least as many members agree with it as differ from it. A sound member then still
// starts beside one whose keys are damaged. Those that don't answer, or have compacted to another revision, are left out.
func (s *Server) checkHashes() bool {
	if !s.config.InitialCorruptCheck {
		return true
	}
	v := s.driver.View()
	defer v.Release()
	peers := slices.DeleteFunc(slices.Clone(v.Members()), func(m statemachine.MemberInfo) bool {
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

// peerHash is what a member says of its keys up to a revision, or why it says nothing.
type peerHash struct {
	hash      uint32
	compacted int64
	err       error
}

// fetchPeerHashes asks members at once, and returns their answers in the same order. It asks at their
// peer URLs, as etcd does: a member has no token to show at a client URL.
func (s *Server) fetchPeerHashes(members []statemachine.MemberInfo, rev int64) []peerHash {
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

// errPeerNotReady is the answer of a member that starts, is behind, or hashes for another one.
var errPeerNotReady = errors.New("the peer is not ready")

// fetchPeerHash asks one member, at one URL after the other, and again while it can't tell yet.
func (s *Server) fetchPeerHash(ctx context.Context, m *statemachine.MemberInfo, rev int64) peerHash {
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

// requestHashKV asks at one URL. Somebody else than the member may listen there by now.
func (s *Server) requestHashKV(ctx context.Context, url string, member uint64, rev int64) (*pb.HashKVResponse, error) {
	reqBody := strings.NewReader(fmt.Sprintf(`{"revision":%d}`, rev))
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://member"+hashPath, reqBody)
	if err != nil {
		return nil, err
	}
	httpResp, err := s.peers.AskForPage(url, r)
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
