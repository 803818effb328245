package server

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// growth is how many times its bytes a part of a file may take in memory, if keys are not shorter
// than some ten bytes.
const growth = 4

// weigh tells what a start will have in memory from the files of a member, without loading them. It
// reads no more of them than it takes to see that they fit within the limit.
func weigh(snapshots, log port.Disk, limit, budget int64) (*weight, error) {
	w := &weight{budget: budget}
	all, err := snapshot.List(snapshots)
	if err != nil {
		return nil, err
	}
	// The log may still go on from the one before. Then it leads to this one.
	newest := snapshot.Info{}
	if len(all) > 0 {
		newest = all[len(all)-1]
	}
	reach, err := wal.ReadReach(snapshots)
	if err != nil || reach == nil { // without the note the member is new, or very old
		return w, err
	}
	whole, last, err := logBytes(log)
	if err != nil || processBytes+growth*(newest.Bytes+whole-last+reach.Offset) <= limit {
		return w, err
	}
	t := &tail{weight: w, committed: reach.Commit, sure: true, seen: map[statemachine.Origin]bool{}}
	if newest.Bytes > 0 {
		if t.sure, err = w.weighSnapshot(snapshots, newest); err != nil {
			return nil, err
		}
	}
	if err := wal.Replay(log, newest.Index, t.addBytes); err != nil || processBytes+w.snapshot.memory()+growth*w.log <= limit {
		return w, err
	}
	return w, wal.Replay(log, newest.Index, t.addRequests)
}

// logBytes is how large the log's files are, and the last of them.
func logBytes(log port.Disk) (all, last int64, err error) {
	names, err := log.List()
	for _, name := range names {
		f, e := log.Open(name)
		if errors.Is(e, port.ErrNotExist) {
			continue // it was removed meanwhile
		}
		if e != nil {
			return all, last, e
		}
		last, e = f.Size()
		if e = errors.Join(e, f.Close()); e != nil {
			return all, last, e
		}
		all += last
	}
	return all, last, err
}

// Kinds of records in a snapshot (statemachine/snapshot.go). What is of other kinds is small.
const (
	baseRecord         = 'B'
	eventRecord        = 'E'
	baseOutsideRecord  = 'b'
	eventOutsideRecord = 'e'
	alarmRecord        = 'A'
)

// weighSnapshot says also whether no alarm was up, so that what came afterwards was stored.
func (w *weight) weighSnapshot(d port.Disk, which snapshot.Info) (calm bool, err error) {
	file, err := snapshot.Open(d, which.Index, which.Term)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	calm = true
	r := bufio.NewReaderSize(file, 64<<10)
	if _, err := r.Discard(len("detcdkv\n")); err != nil {
		return false, err
	}
	for {
		size, err := binary.ReadUvarint(r)
		if errors.Is(err, io.EOF) {
			return calm, nil
		}
		if err != nil {
			return false, err
		}
		head, err := r.Peek(int(min(size, uint64(r.Size()))))
		if err != nil || size == 0 {
			return false, fmt.Errorf("%w: a record of %d bytes: %w", wal.ErrCorrupt, size, err)
		}
		switch head[0] {
		case baseRecord:
			w.snapshot.add(int64(size), true)
		case eventRecord:
			_, n := binary.Uvarint(head[1:])
			w.snapshot.add(int64(size), n > 0 && isFirst(head[1+n:]))
		case baseOutsideRecord, eventOutsideRecord:
			w.snapshot.add(int64(size), head[0] == baseOutsideRecord)
			w.snapshot.outside++
			w.named++
		case alarmRecord:
			calm = false
		}
		if _, err := r.Discard(int(size)); err != nil {
			return false, err
		}
	}
}

// isFirst says whether an encoded mvccpb.KeyValue is the first version of its key.
func isFirst(kv []byte) bool {
	for len(kv) > 0 {
		field, kind, n := protowire.ConsumeTag(kv)
		if n < 0 {
			return false
		}
		if kv = kv[n:]; field == 4 {
			version, _ := protowire.ConsumeVarint(kv)
			return version == 1
		}
		if n = protowire.ConsumeFieldValue(field, kind, kv); n < 0 {
			return false
		}
		kv = kv[n:]
	}
	return false
}

// tail weighs the log after a snapshot.
type tail struct {
	*weight
	committed uint64 // the last entry that is known to be committed
	// sure: what is put is stored, and stays. It comes after no alarm, which has puts refused, and
	// after no compaction.
	sure   bool
	seen   map[statemachine.Origin]bool
	passed int64 // bytes of the entries so far
}

func (t *tail) addBytes(e *raftpb.Entry) error {
	t.log += int64(len(e.GetData()))
	return nil
}

func (t *tail) addRequests(e *raftpb.Entry) error {
	if t.passed <= t.log/2 {
		t.half = t.certain
	}
	t.passed += int64(len(e.GetData()))
	batch, err := node.DecodeEntry(e, format.Newest)
	if err != nil || batch == nil || t.seen[batch.Origin] { // a batch takes effect once
		return err
	}
	t.seen[batch.Origin] = true
	t.sure = t.sure && e.GetIndex() <= t.committed
	for _, r := range batch.Requests {
		switch {
		case r.Put != nil:
			t.put(r.Put, t.sure && isPlain(r.Put))
		case r.Txn != nil:
			t.txn(r.Txn, t.sure && isPlainTxn(r.Txn))
		case r.Compaction != nil, r.Alarm != nil:
			t.sure = false
		}
	}
	return nil
}

// revisionBytes is about what a stored key-value has beside the key and the value.
const revisionBytes = 10

// put counts a put as that of a new key. That it is one is not certain.
func (t *tail) put(r *pb.PutRequest, certainly bool) {
	size := int64(len(r.GetKey()) + len(r.GetValue()) + revisionBytes)
	t.added.add(size, true)
	if certainly {
		t.certain.add(size, false)
	}
}

// txn counts a transaction as one whose conditions hold.
func (t *tail) txn(r *pb.TxnRequest, certainly bool) {
	for _, op := range r.GetSuccess() {
		if put := op.GetRequestPut(); put != nil {
			t.put(put, certainly)
		} else if txn := op.GetRequestTxn(); txn != nil {
			t.txn(txn, false)
		}
	}
}

// isPlain says whether a put is stored whatever there is, or is not.
func isPlain(r *pb.PutRequest) bool {
	return r.GetLease() == 0 && !r.GetIgnoreLease() && !r.GetIgnoreValue()
}

func isPlainTxn(r *pb.TxnRequest) bool {
	for _, op := range r.GetSuccess() {
		if put := op.GetRequestPut(); put == nil || !isPlain(put) {
			return false
		}
	}
	return len(r.GetCompare()) == 0
}
