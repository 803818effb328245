package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/statemachine/store"
)

func TestSnapshotSave_StartsOverAtAnUnreadableValue(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	content := bytes.Repeat([]byte{7}, 512)
	sum := sha256.Sum256(content)
	unreadable := &store.ValueError{Key: []byte("k"), Err: errors.New("bad sector")}
	for name, c := range map[string]struct {
		err                error
		failures, attempts int32
		code               int
	}{
		"compacted value": {unreadable, 1, 2, exitSuccess},
		"lost value":      {unreadable, 9, maxSaveAttempts, exitInterrupted},
		"etcd's error":    {rpctypes.ErrGRPCCorrupt, 9, 1, exitInterrupted},
	} {
		var attempts atomic.Int32
		l, _ := endpoint(t)
		serve(t, l, func(_ any, s grpc.ServerStream) error {
			send := func(blob []byte) error {
				encoded, _ := proto.Marshal(&pb.SnapshotResponse{Blob: blob}) // never fails
				return s.SendMsg(&encoded)
			}
			if err := errors.Join(s.RecvMsg(new([]byte)), send(content)); err != nil {
				return err
			}
			if attempts.Add(1) <= c.failures {
				return c.err
			}
			return send(sum[:])
		})
		path := filepath.Join(t.TempDir(), "db")
		a, _, _ := inProcess("detcdctl")
		a.terminal = true // logs are not shown
		code := a.run([]string{"--endpoints", l.Addr().String(), "snapshot", "save", path,
			"--consistency=s"})
		written, _ := os.ReadFile(path) // missing after a failure
		whole := bytes.Equal(written, append(content, sum[:]...))
		if code != c.code || attempts.Load() != c.attempts || whole != (code == exitSuccess) {
			t.Errorf("%s: exit %d, %d attempts, %d bytes",
				name, code, attempts.Load(), len(written))
		}
	}
}
