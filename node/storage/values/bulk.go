package values

import (
	"github.com/detcd/detcd/internal/interleave/atomic"
)

// bulkPacker packs the values of one Write on several cores.
type bulkPacker struct {
	parallel func(workers int, work func(worker int))
	workers  []bulkWorker
}

type bulkWorker struct {
	packer
	buffer []byte
}

// packedValue is a result of packer.append.
type packedValue struct {
	payload []byte
	kind    byte
	err     error
}

// BeginBulk is for a tool that builds a state, where compression takes most of the time. From now
// on Write compresses on so many workers, and fsyncs only complete files, as no WAL waits for the
// disk. The files' bytes stay the same. parallel calls work for each worker, and waits for all.
func (f *Files) BeginBulk(workers int, parallel func(workers int, work func(worker int))) {
	f.bulk = &bulkPacker{parallel: parallel, workers: make([]bulkWorker, max(workers, 1))}
	for i := range f.bulk.workers {
		f.bulk.workers[i].decoder = f.decoder
	}
}

// pack returns the stored forms of values. They are valid until the next call.
func (b *bulkPacker) pack(values []Value) []packedValue {
	packed := make([]packedValue, len(values))
	var taken atomic.Int64
	b.parallel(min(len(b.workers), len(values)), func(worker int) {
		w := &b.workers[worker]
		buffer := w.buffer[:0]
		for i := int(taken.Add(1)) - 1; i < len(values); i = int(taken.Add(1)) - 1 {
			p := &packed[i]
			start := len(buffer)
			buffer, p.kind, p.err = w.append(buffer, values[i])
			if p.err != nil {
				return
			}
			p.payload = buffer[start:]
		}
		w.buffer = buffer
	})
	return packed
}
