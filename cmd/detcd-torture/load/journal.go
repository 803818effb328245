package load

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/requests"
)

const journalWriters, journalReaders, journalKeys = 3, 2, 24

// journal is a set of keys for which every change and its revision are known. For the checks it
// substitutes for the Raft log, which the simulator can read but a client cannot.
type journal struct {
	*Phase
	writers []*writer
	history history // completed requests only
	// head is the latest revision that a writer has received.
	head atomic.Int64

	mu  sync.Mutex
	log []observed.Applied // Index is the revision
}

// writer counts its writes in the version of its own key, on which each write is conditional. A
// write can thus be retried, is applied once, and leaves its revision in that key.
type writer struct {
	id       int
	counter  []byte
	written  int64
	pending  *pb.TxnRequest // nil once the last write is confirmed
	callTime uint64         // when pending was first sent
}

func startJournal(p *Phase) *journal {
	j := &journal{Phase: p}
	for i := range journalWriters {
		w := &writer{id: i, counter: numberedKey(p.prefix("journal")+"writer", i)}
		j.writers = append(j.writers, w)
		p.spawn(p.App, 20*time.Millisecond, func(ctx context.Context, c *client) error {
			return j.write(ctx, c, w)
		})
	}
	for i := range journalReaders {
		p.spawn(p.App, 30*time.Millisecond, func(ctx context.Context, c *client) error {
			r := c.randomRangeOptions(new(pb.RangeRequest))
			r.Key, r.RangeEnd = j.randomRange(c)
			if c.oneIn(3) {
				r.Revision = max(0, j.head.Load()-c.logUniform(1, 1000))
			}
			return j.read(ctx, c, journalWriters+i, r)
		})
	}
	return j
}

func (j *journal) key(n int) []byte { return numberedKey(j.prefix("journal"), n) }

// randomRange returns one key, several, or all including the writers' counters.
func (j *journal) randomRange(c *client) (key, end []byte) {
	switch first := c.rand.IntN(journalKeys); c.rand.IntN(3) {
	case 0:
		return j.key(first), nil
	case 1:
		return j.key(first), j.key(first + 1 + c.rand.IntN(journalKeys))
	}
	return []byte(j.prefix("journal")), prefixEnd(j.prefix("journal"))
}

// randomOp returns a transaction operation that writes only keys in [from, to).
func (j *journal) randomOp(c *client, from, to int) proto.Message {
	key := j.key(from + c.rand.IntN(to-from))
	size := c.logUniform(minValueBytes, 4000)
	if c.oneIn(60) {
		size = c.logUniform(4000, 300_000)
	}
	put := &pb.PutRequest{Key: key, Value: newValue(c.rand, key, int(size)), PrevKv: c.oneIn(3)}
	switch c.rand.IntN(12) {
	case 0:
		return &pb.DeleteRangeRequest{Key: key, PrevKv: c.oneIn(2)}
	case 1:
		return &pb.DeleteRangeRequest{Key: key, RangeEnd: j.key(to), PrevKv: c.oneIn(2)}
	case 2:
		return &pb.RangeRequest{Key: j.key(0), RangeEnd: j.key(to)}
	case 3, 4:
		return &pb.TxnRequest{Compare: c.randomCompare(key, pick(c, nil, j.key(journalKeys))),
			Success: ops(put), Failure: ops(&pb.RangeRequest{Key: key})}
	case 5:
		return &pb.TxnRequest{Compare: versionIs(key, 0), Success: ops(put),
			Failure: ops(&pb.PutRequest{Key: key, IgnoreValue: true, PrevKv: true})}
	}
	return put
}

func (j *journal) write(ctx context.Context, c *client, w *writer) error {
	if w.pending == nil {
		var changes []proto.Message
		for parts, i := 1+c.rand.IntN(3), 0; i < parts; i++ { // no key may be written twice
			changes = append(changes, j.randomOp(c, i*journalKeys/parts, (i+1)*journalKeys/parts))
		}
		// With prev_kv, this revision is large enough for a fragmented watch response.
		switch key := j.key(journalKeys); {
		case w.id > 0:
		case w.written%200 == 10, w.written%200 == 11:
			changes = []proto.Message{
				&pb.PutRequest{Key: key, Value: newValue(c.rand, key, maxValueBytes)},
			}
		case w.written%200 == 12:
			changes = []proto.Message{&pb.DeleteRangeRequest{Key: key}}
		}
		count := &pb.PutRequest{Key: w.counter}
		w.callTime, w.pending = j.timestamp(), &pb.TxnRequest{Compare: versionIs(w.counter, w.written),
			Success: ops(append(changes, count)...), Failure: ops(&pb.RangeRequest{Key: w.counter})}
	}
	resp, err := c.kv().Txn(ctx, w.pending)
	if err != nil {
		return err
	}
	revision := resp.Header.Revision
	if resp.Succeeded {
		j.history.add(j.World, w.id, w.callTime, w.pending, resp)
	} else if kvs := resp.Responses[0].GetResponseRange().GetKvs(); len(kvs) == 1 &&
		kvs[0].Version == w.written+1 {
		revision = kvs[0].ModRevision // an earlier attempt was applied
	} else {
		j.Fail(fmt.Errorf("a write is lost or duplicated: %d writes to %s were acknowledged, "+
			"but the key is %v", w.written, w.counter, kvs))
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.log = append(j.log,
		observed.Applied{Index: uint64(revision), PrevRevision: revision - 1,
			Request: &pb.InternalRaftRequest{Txn: abbreviateValues(proto.CloneOf(w.pending))}})
	j.head.Store(max(j.head.Load(), revision))
	w.pending = nil
	w.written = w.written + 1
	return nil
}

func (j *journal) read(ctx context.Context, c *client, clientID int, r *pb.RangeRequest) error {
	call := j.timestamp()
	resp, err := c.kv().Range(ctx, r)
	if err == nil {
		j.history.add(j.World, clientID, call, r, resp)
	}
	return err
}

// finishWrites completes the pending writes, and reads the final state.
func (j *journal) finishWrites() error {
	c := j.newClient(j.App)
	defer c.disconnect()
	for _, w := range j.writers {
		write := func(ctx context.Context) error { return j.write(ctx, c, w) }
		if err := c.retry("finish a journal write", write); err != nil {
			return err
		}
	}
	return c.retry("list the journal", func(ctx context.Context) error {
		return j.read(ctx, c, journalWriters, listAll(j.prefix("journal")))
	})
}

// check replays the writes on the model, which must reproduce each response at its revision. These
// revisions must be consistent with real time.
func (j *journal) check() ([]observed.Applied, error) {
	if v := requests.CheckRevisions(j.history.ops); v != nil {
		return nil, v
	}
	slices.SortFunc(j.log, func(a, b observed.Applied) int {
		return cmp.Compare(a.Index, b.Index)
	})
	completed := slices.Clone(j.history.ops)
	slices.SortFunc(completed, func(a, b observed.Operation) int {
		return cmp.Compare(revisionOf(a.Response), revisionOf(b.Response))
	})
	state, log := model.New(), j.log
	var writeResp proto.Message // of the last write
	for _, o := range completed {
		revision := revisionOf(o.Response)
		for ; len(log) > 0 && int64(log[0].Index) <= revision; log = log[1:] {
			state.SkipTo(log[0].PrevRevision)
			var err error
			if writeResp, err = state.Apply(log[0].Request); err != nil ||
				!writeResp.(*pb.TxnResponse).Succeeded || state.Revision() != int64(log[0].Index) {
				return nil, fmt.Errorf("this write can't have created revision %d (%v): %s",
					log[0].Index, err, observed.FormatMessage(log[0].Request))
			}
		}
		want := writeResp
		if r, isRead := o.Request.(*pb.RangeRequest); isRead {
			state.SkipTo(revision)
			var err error
			if want, err = state.Range(r); err != nil {
				return nil, fmt.Errorf("%s succeeded at revision %d, but should have failed: %w",
					observed.FormatMessage(r), revision, err)
			}
		}
		if got, want := withoutHeaders(o.Response), withoutHeaders(want); !proto.Equal(got, want) {
			v := observed.NewViolation("linearizability", nil, "the response at revision %d to %s "+
				"is wrong", revision, observed.FormatMessage(o.Request))
			v.Differences = observed.Differences(got, want)
			return nil, v
		}
	}
	return j.log, nil
}

// withoutHeaders returns a copy of a response with all headers cleared.
func withoutHeaders(resp proto.Message) proto.Message {
	resp = proto.Clone(resp)
	walk(resp.ProtoReflect(), func(m protoreflect.Message) {
		if f := m.Descriptor().Fields().ByName("header"); f != nil {
			m.Clear(f)
		}
	})
	return resp
}
