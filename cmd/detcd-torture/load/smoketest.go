package load

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/cmd/detcd-torture/protocol"
)

// Fill puts any missing keys that clients expect, and compacts.
func (w *World) Fill(ctx context.Context, conn *protocol.Conn) error {
	kv, c := pb.NewKVClient(conn), &client{rand: rand.New(rand.NewPCG(uint64(w.phases), 0))}
	existing, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("bulk/"), RangeEnd: prefixEnd("burst/"),
		KeysOnly: true})
	if err != nil {
		return err
	}
	sizes := map[string]int{burstKey: burstKeyBytes}
	for i := range burstListKeys {
		sizes[string(numberedKey(burstList, i))] = burstListBytes
	}
	for i := range w.BulkKeys {
		sizes[string(bulkKey(i))] = int(c.logUniform(minValueBytes, maxValueBytes))
	}
	for _, item := range existing.Kvs {
		delete(sizes, string(item.Key))
	}
	for key, size := range sizes {
		put := &pb.PutRequest{Key: []byte(key), Value: newValue(c.rand, []byte(key), size)}
		if _, err := kv.Put(ctx, put); err != nil {
			return err
		}
	}
	return w.CompactAll(ctx, conn)
}

// Revision returns the current revision, by a linearizable read.
func Revision(ctx context.Context, conn *protocol.Conn) (int64, error) {
	resp, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("?")})
	return resp.GetHeader().GetRevision(), err
}

// CompactAll compacts to the current revision.
func (w *World) CompactAll(ctx context.Context, conn *protocol.Conn) error {
	current, err := Revision(ctx, conn)
	if err != nil {
		return err
	}
	err = w.Compact(ctx, conn, &pb.CompactionRequest{Revision: current, Physical: true})
	if errors.Is(rpctypes.Error(err), rpctypes.ErrCompacted) {
		return nil
	}
	return err
}

// SmokeTest is a smoke test without retries: puts, a large list, a watch from an old revision, and
// a snapshot. No compaction may run meanwhile.
func SmokeTest(ctx context.Context, conn *protocol.Conn) error {
	const prefix, keys, size = "polite/", 40, 100_000
	ctx, cancel := context.WithTimeout(ctx, OpTimeout)
	defer cancel()
	kv, r := pb.NewKVClient(conn), rand.New(rand.NewPCG(0, 0))
	deleted, err := kv.DeleteRange(ctx, deleteAll(prefix))
	if err != nil {
		return fmt.Errorf("delete: %w", err)
	}
	for i := range keys {
		key := numberedKey(prefix, i)
		put := &pb.PutRequest{Key: key, Value: newValue(r, key, size)}
		if _, err := kv.Put(ctx, put); err != nil {
			return fmt.Errorf("put: %w", err)
		}
	}
	list, err := kv.Range(ctx, listAll(prefix))
	if err == nil && len(list.Kvs) != keys {
		err = fmt.Errorf("it has %d of %d keys", len(list.Kvs), keys)
	}
	if err == nil {
		err = checkValues(list)
	}
	if err != nil {
		return fmt.Errorf("large list: %w", err)
	}
	stream, err := watch(ctx, conn, &pb.WatchCreateRequest{Key: []byte(prefix),
		RangeEnd: prefixEnd(prefix), StartRevision: deleted.Header.Revision + 1})
	if err == nil {
		err = awaitEvents(stream, keys)
	}
	if err != nil {
		return fmt.Errorf("watch from an old revision: %w", err)
	}
	if err := Backup(ctx, conn, io.Discard); err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	return nil
}

var errBackupHash = errors.New("the backup does not end with its hash")

// Backup streams a snapshot to w, and verifies its trailing hash.
func Backup(ctx context.Context, conn *protocol.Conn, w io.Writer) error {
	stream, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, &pb.SnapshotRequest{})
	if err != nil {
		return err
	}
	sum := sha256.New()
	var last []byte // the hash is the last message
	err = drain(stream, func(m *pb.SnapshotResponse) error {
		sum.Write(last)
		last = m.Blob
		_, err := w.Write(m.Blob)
		return err
	})
	if err == nil && !bytes.Equal(sum.Sum(nil), last) {
		return errBackupHash
	}
	return err
}

// Contents returns a hash of a member's keys and values at a revision. Unlike HashKV, it is
// computed from Range responses.
func Contents(ctx context.Context, conn *protocol.Conn, revision int64) (string, error) {
	sum, keys := sha256.New(), 0
	r := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Revision: revision, Limit: 20}
	for {
		page, err := pb.NewKVClient(conn).Range(ctx, r)
		if err != nil {
			return "", err
		}
		for _, kv := range page.Kvs {
			fmt.Fprintln(sum, kv.Key, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease,
				len(kv.Value))
			sum.Write(kv.Value)
			r.Key = append(kv.Key, 0)
			keys = keys + 1
		}
		if !page.More {
			return fmt.Sprintf("%d keys with the hash %.8x", keys, sum.Sum(nil)), nil
		}
	}
}
