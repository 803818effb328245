package disk

import (
	"os"
	"sync"
	"sync/atomic"
)

// remover gives back the blocks of files that were removed, beside other work. A file system such as ext4 tells the disk of freed blocks with its next commit (mount option discard),
// and every sync waits for that. So a large file goes a little at a time, one file after the other: that a snapshot of 300 MiB is removed held up the log for 80 ms, and in steps for 6 ms.
//
// The name is gone at once. Whoever has the file open reads it to its end, as always; then its blocks go when the last one closes it.
type remover struct {
	pendingBytes atomic.Int64 // that are still to be given back
	shrinkMu     sync.Mutex   // held by the file that is being given back
	// addMu is held while a file joins those that are going, and while somebody waits for them: a WaitGroup does not allow both at once.
	addMu sync.Mutex
	wg    sync.WaitGroup
}

const (
	// removeStepBytes is how many bytes of a file are given back at a time. Smaller files go at once.
	removeStepBytes = 16 << 20
	// maxPendingRemoveBytes is how many bytes may wait to be given back. What comes on top of that goes at once.
	maxPendingRemoveBytes = 16 << 30
)

// remove removes a file.
func (r *remover) remove(path string) error {
	f, size := openForRemoval(path)
	if err := os.Remove(path); err != nil || f == nil {
		if f != nil {
			_ = f.Close() // nothing was written to it
		}
		return err
	}
	if size <= removeStepBytes || r.pendingBytes.Load() > maxPendingRemoveBytes || !isLastReference(f) {
		_ = f.Close() // nobody wants its content any more
		return nil
	}
	r.addMu.Lock()
	defer r.addMu.Unlock()
	r.pendingBytes.Add(size)
	r.wg.Go(func() {
		r.shrinkMu.Lock()
		defer r.shrinkMu.Unlock()
		shrink(f, size, removeStepBytes)
		_ = f.Close()
		r.pendingBytes.Add(-size)
	})
	return nil
}

// wait waits until all is given back. It says whether there was anything.
func (r *remover) wait() bool {
	r.addMu.Lock()
	defer r.addMu.Unlock()
	if r.pendingBytes.Load() == 0 {
		return false
	}
	r.wg.Wait()
	return true
}

// shrink cuts a file down, step bytes at a time, and has each step be committed before the next one. After an error the rest goes at once, when the file is closed. It returns the
// number of steps.
func shrink(f *os.File, size, step int64) (steps int) {
	for size -= step; size > 0; size -= step {
		if f.Truncate(size) != nil || syncData(f) != nil {
			return steps
		}
		steps++
	}
	return steps
}
