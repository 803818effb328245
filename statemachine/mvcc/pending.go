package mvcc

import (
	"cmp"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/store"
)

// PendingRead is the part of a response that needs stored values. Applying an entry must not wait
// for the disk, so it only selects the versions. Their values may be read later.
type PendingRead struct {
	result *RangeResult
	fill   func(*RangeResult) // copies the loaded key-values into the response
}

// DeferRange is like Range, but reads no value. It returns the response without its key-values, and
// the read that adds them.
func (rd *Reader) DeferRange(req *pb.RangeRequest) (*pb.RangeResponse, PendingRead, error) {
	res, err := rd.selectVersions(req)
	if err != nil {
		return nil, PendingRead{}, err
	}
	// A limit or a filter may have left few elements of a long list. Do not retain the whole list.
	if cap(res.versions) > 2*len(res.versions)+1 {
		res.versions = append([]*store.Version(nil), res.versions...)
	}
	resp := &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: res.Revision}, Count: res.Count}
	fill := func(res *RangeResult) {
		resp.Kvs = res.keyValues()
		resp.More = res.More
	}
	return resp, PendingRead{result: res, fill: fill}, nil
}

// DeferPrevKV returns the read that sets resp.PrevKv to a replaced version.
func (ks *Keyspace) DeferPrevKV(resp *pb.PutResponse, prev *store.Version) PendingRead {
	return PendingRead{
		result: &RangeResult{store: ks.store, versions: []*store.Version{prev}, external: true},
		fill:   func(res *RangeResult) { resp.PrevKv = res.KeyValue(0) },
	}
}

// DeferPrevKVs returns the read that sets resp.PrevKvs to the deleted versions.
func (ks *Keyspace) DeferPrevKVs(resp *pb.DeleteRangeResponse, prev []*store.Version) PendingRead {
	return PendingRead{
		result: &RangeResult{store: ks.store, versions: prev, external: true},
		fill:   func(res *RangeResult) { resp.PrevKvs = res.keyValues() },
	}
}

// ResponseBytes returns an upper bound of the memory that the read takes. It reads no value.
func (p PendingRead) ResponseBytes() int64 { return p.result.messageBytes() }

func (p PendingRead) load() error {
	if !p.result.pacer.spend(visitBytes * min(p.result.Len(), smallResultLen.Get())) {
		return errCanceled
	}
	err := p.result.sortByValue()
	if err != nil {
		return err
	}
	err = p.result.Load()
	if err != nil {
		return err
	}
	p.fill(p.result)
	return nil
}

// PendingReads is the queue of reads that one response is waiting for. The zero value is empty.
type PendingReads struct {
	queue  []PendingRead
	failed []PendingRead // the reads that failed in the current attempt
	err    error         // of the first of those
}

// Len returns the number of queued reads.
func (r *PendingReads) Len() int { return len(r.queue) }

// Add queues a read.
func (r *PendingReads) Add(p PendingRead) {
	p.result.pacer.keep(cap(p.result.versions) * pointerBytes)
	r.queue = append(r.queue, p)
}

// LoadOrAdd completes a read now if all its values are in memory. It queues the read if they are
// not, or if it fails.
func (r *PendingReads) LoadOrAdd(p PendingRead) {
	if p.result.inMemory() {
		err := p.load()
		if err == nil {
			return
		}
	}
	r.Add(p)
}

// BelongTo reports whether the queued reads are from the same keyspace as v.
func (r *PendingReads) BelongTo(v *View) bool {
	return len(r.queue) == 0 || r.queue[0].result.store == v.store
}

// Load completes whole reads until it has loaded about budget bytes, and reports whether more are
// queued. It may wait for the disk. The last step returns the first error, a store.ValueError, and
// queues the failed reads again, so that the caller can retry.
func (r *PendingReads) Load(budget int) (more bool, err error) {
	for budget > 0 && len(r.queue) > 0 {
		p := r.queue[0]
		r.queue[0] = PendingRead{}
		r.queue = r.queue[1:]
		for _, v := range p.result.versions {
			budget -= v.Size()
		}
		err := p.load()
		if err != nil {
			r.failed = append(r.failed, p)
			r.err = cmp.Or(r.err, err)
		}
	}
	if len(r.queue) > 0 {
		return true, nil
	}
	err = r.err
	*r = PendingReads{queue: r.failed}
	return false, err
}
