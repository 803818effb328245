package main

import (
	"crypto/sha256"
	"errors"
	"path/filepath"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// A backup job with a long --dial-timeout must outlast a member's restart, or a slow login.
func TestSnapshotSave_WaitsForTheDialTimeout(t *testing.T) {
	t.Parallel()
	content := make([]byte, 512)
	sum := sha256.Sum256(content)
	deadlines := make(chan time.Time, 1)
	l, _ := endpoint(t)
	serve(t, l, func(_ any, s grpc.ServerStream) error {
		send := func(m proto.Message) error {
			encoded, _ := proto.Marshal(m) // never fails
			return s.SendMsg(&encoded)
		}
		if err := s.RecvMsg(new([]byte)); err != nil {
			return err
		}
		if method, _ := grpc.MethodFromServerStream(s); method != pb.KV_Range_FullMethodName {
			return errors.Join(send(&pb.SnapshotResponse{Blob: content}),
				send(&pb.SnapshotResponse{Blob: sum[:]}))
		}
		deadline, _ := s.Context().Deadline()
		select {
		case deadlines <- deadline:
		default:
		}
		return send(&pb.RangeResponse{Header: &pb.ResponseHeader{Revision: 1}})
	})
	a, _, stderr := inProcess("detcdctl")
	a.terminal = true // logs are not shown
	code := a.run([]string{"--endpoints", l.Addr().String(), "--dial-timeout=24h",
		"snapshot", "save", filepath.Join(t.TempDir(), "db")})
	if code != exitSuccess {
		t.Fatalf("exit %d: %s", code, stderr)
	}
	if left := time.Until(<-deadlines); left < time.Hour {
		t.Errorf("the member had %v to confirm that it is current", left)
	}
}
