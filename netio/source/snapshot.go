package source

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/detcd/detcd/node/port"
)

// stallMost is how long a snapshot may bring nothing.
const stallMost = 30 * time.Second

// Snapshot implements port.Source.
func (s *Source) Snapshot(url string, done func(port.SourceFile, error)) {
	go func() {
		file, err := s.fetch(url)
		s.config.InTurn(func() { done(file, err) })
	}()
}

func (s *Source) fetch(url string) (port.SourceFile, error) {
	file, err := s.config.Scratch()
	if err != nil {
		return nil, err
	}
	// The file goes with the Source, too: a member that has ended is not told of it.
	kept, remove := context.WithCancel(s.ctx)
	context.AfterFunc(kept, func() { _ = file.Close() }) // nothing in it is needed any more

	ctx, cancel := context.WithCancelCause(s.ctx)
	defer cancel(nil)
	stalled := fmt.Errorf("the snapshot has brought nothing for %v", s.stall)
	timer := time.AfterFunc(s.stall, func() { cancel(stalled) })
	defer timer.Stop()
	var size int64
	err = s.call(ctx, url, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
		size, err = download(ctx, conn, file, func() { timer.Reset(s.stall) })
		return err
	})
	if err != nil {
		if remove(); errors.Is(context.Cause(ctx), stalled) {
			err = stalled
		}
		return nil, err
	}
	return database{io.NewSectionReader(file, 0, size), remove}, nil
}

// download writes the database into a file, and returns its size. The stream ends with its hash.
func download(ctx context.Context, conn *grpc.ClientConn, to port.File, moved func()) (
	int64, error) {
	stream, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{})
	if err != nil {
		return 0, err
	}
	hash := sha256.New()
	out := io.MultiWriter(hash, io.NewOffsetWriter(to, 0))
	var size int64
	var held []byte // may be the hash
	for {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return 0, err
		}
		held = append(held, r.GetBlob()...)
		n := max(0, len(held)-sha256.Size)
		if _, err := out.Write(held[:n]); err != nil {
			return 0, fmt.Errorf("can't keep it beside the data directory: %w", err)
		}
		size, held = size+int64(n), append(held[:0], held[n:]...)
		moved()
	}
	if !bytes.Equal(held, hash.Sum(nil)) {
		return 0, errors.New("the snapshot does not end with its SHA-256: it is cut short, or damaged")
	}
	return size, nil
}

// database implements port.SourceFile.
type database struct {
	*io.SectionReader
	remove func()
}

// Close does not wait: to free a large file takes a while.
func (d database) Close() { d.remove() }
