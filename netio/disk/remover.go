package disk

import (
	"os"
	"sync"
	"sync/atomic"
)

// remover frees the blocks of removed files in the background. With the mount option discard, a
// file system such as ext4 reports freed blocks to the disk in its next commit, and every sync
// waits for that. So large files are truncated in steps, one file at a time. Removing a 300 MiB
// snapshot stalled the WAL for 80 ms at once, and for 6 ms in steps.
//
// The name is removed immediately. A file that is open elsewhere stays readable, and is freed at
// its last close.
type remover struct {
	pendingBytes atomic.Int64 // still to be freed
	shrinkMu     sync.Mutex   // held while a file is truncated
	// addMu serializes wg.Go and wg.Wait, which a WaitGroup does not allow concurrently.
	addMu sync.Mutex
	wg    sync.WaitGroup
}

const (
	// removeStepBytes is the size of one truncation step. Smaller files are freed at once.
	removeStepBytes = 16 << 20
	// maxPendingRemoveBytes bounds the backlog. Further files are freed at once.
	maxPendingRemoveBytes = 16 << 30
)

func (r *remover) remove(path string) error {
	f, size := openForRemoval(path)
	if err := os.Remove(path); err != nil || f == nil {
		if f != nil {
			_ = f.Close() // nothing was written to it
		}
		return err
	}
	if size <= removeStepBytes || r.pendingBytes.Load() > maxPendingRemoveBytes || !isLastReference(f) {
		_ = f.Close() // its content is no longer needed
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

// wait waits until all removed files are freed, and reports whether any were pending.
func (r *remover) wait() bool {
	r.addMu.Lock()
	defer r.addMu.Unlock()
	if r.pendingBytes.Load() == 0 {
		return false
	}
	r.wg.Wait()
	return true
}

// shrink truncates a file by step bytes at a time, syncing after each step, and returns the number
// of steps. After an error, the rest is freed when the file is closed.
func shrink(f *os.File, size, step int64) (steps int) {
	for size -= step; size > 0; size -= step {
		if f.Truncate(size) != nil || syncData(f) != nil {
			return steps
		}
		steps++
	}
	return steps
}
