package shadowsource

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

// snapshotStallTimeout is how long a download may make no progress.
const snapshotStallTimeout = 30 * time.Second

// Snapshot implements port.Source.
func (s *Source) Snapshot(url string, done func(port.SourceFile, error)) {
	go func() {
		file, err := s.fetchSnapshot(url)
		s.config.InTurn(func() { done(file, err) })
	}()
}

func (s *Source) fetchSnapshot(url string) (port.SourceFile, error) {
	file, err := s.config.Scratch()
	if err != nil {
		return nil, err
	}
	// Closing the Source also removes the file, as a stopped member never receives it.
	fileCtx, remove := context.WithCancel(s.ctx)
	context.AfterFunc(fileCtx, func() { _ = file.Close() }) // its content is no longer needed

	ctx, cancel := context.WithCancelCause(s.ctx)
	defer cancel(nil)
	errStalled := fmt.Errorf("the snapshot download made no progress for %v", s.stallTimeout)
	timer := time.AfterFunc(s.stallTimeout, func() { cancel(errStalled) })
	defer timer.Stop()
	var size int64
	err = s.call(ctx, url, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
		size, err = download(ctx, conn, file, func() { timer.Reset(s.stallTimeout) })
		return err
	})
	if err != nil {
		remove()
		if errors.Is(context.Cause(ctx), errStalled) {
			err = errStalled
		}
		return nil, err
	}
	return snapshotFile{io.NewSectionReader(file, 0, size), remove}, nil
}

// download writes the database to file, and returns its size. The stream ends with its hash.
func download(ctx context.Context, conn *grpc.ClientConn, file port.File, onProgress func()) (
	int64, error) {
	stream, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{})
	if err != nil {
		return 0, err
	}
	hash := sha256.New()
	out := io.MultiWriter(hash, io.NewOffsetWriter(file, 0))
	var size int64
	var tail []byte // may be the hash
	for {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return 0, err
		}
		tail = append(tail, r.GetBlob()...)
		n := max(0, len(tail)-sha256.Size)
		if _, err := out.Write(tail[:n]); err != nil {
			return 0, fmt.Errorf("write the snapshot to a temporary file: %w", err)
		}
		size, tail = size+int64(n), append(tail[:0], tail[n:]...)
		onProgress()
	}
	if !bytes.Equal(tail, hash.Sum(nil)) {
		return 0, errors.New("the snapshot does not end with its SHA-256: it is truncated or corrupt")
	}
	return size, nil
}

// snapshotFile implements port.SourceFile.
type snapshotFile struct {
	*io.SectionReader
	remove func()
}

// Close does not block, as deleting a large file is slow.
func (f snapshotFile) Close() { f.remove() }
