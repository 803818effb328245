package server

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/netio/disk"
)

func TestClose_KeepsTheLockWhileALaneWorks(t *testing.T) {
	c := loopback(t)
	s, begun, goOn := start(t, c), make(chan struct{}), make(chan struct{})
	s.instance().driver.Lane().Run(func() { close(begun); <-goOn }, func() {})
	<-begun
	_ = s.Close(cancelledContext())
	if _, err := disk.OpenReadOnly(c.DataDir, ""); !errors.Is(err, disk.ErrLocked) {
		t.Fatalf("error %v", err)
	}
	time.AfterFunc(100*time.Millisecond, func() { close(goOn) })
	start(t, c) // it waits for that
}

func TestClose_LetsABackupReadItsValues(t *testing.T) {
	suite.Long(t, suite.RealTime)
	c, ctx := loopback(t), bounded(t)
	c.SnapshotEntries = 20 // a snapshot moves values to files
	s, value := start(t, c), make([]byte, 100<<10)
	address := s.ClientAddr().String()
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithInitialWindowSize(64<<10))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for i := range 200 {
		rand.Read(value)
		put := &pb.PutRequest{Key: fmt.Append(nil, i), Value: value}
		if _, err := pb.NewKVClient(conn).Put(ctx, put); err != nil {
			t.Fatal(err)
		}
	}
	apitest.Until(t, ctx, "values are in files", func() bool {
		v := s.instance().driver.View()
		defer v.Release()
		return v.InFile([]byte("150"))
	})
	backup, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{})
	if err == nil {
		_, err = backup.Recv()
	}
	go s.Close(ctx)
	apitest.Until(t, ctx, "the API server closes", func() bool {
		probe, err := net.Dial("tcp", address)
		return err != nil || probe.Close() != nil
	})
	for err == nil {
		_, err = backup.Recv()
	}
	if err != io.EOF {
		t.Error(err)
	}
}
