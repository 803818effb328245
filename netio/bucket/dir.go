package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/detcd/detcd/node/port"
)

const (
	// maxPendingCalls limits the file system calls that may hang. Each holds a thread.
	maxPendingCalls = 16
	// chunkBytes is the size of one read or write.
	chunkBytes = 256 << 10
)

// dirStore stores each object in a file. The first upload creates the root, if the policy allows
// it.
type dirStore struct {
	ctx     context.Context
	root    string
	policy  DirPolicy // may be nil
	timeout time.Duration
	permits chan struct{} // semaphore for callFS
	// listPermits replaces permits in listings, so that hung ones leave some for uploads.
	listPermits chan struct{}
	sweeping    *atomic.Bool                            // removeAbandoned is running
	readUploads func(dir string) ([]fs.DirEntry, error) // tests replace it
	// seriesDirs has the keys of the backup series' directories that listings have seen.
	seriesDirs *sync.Map
}

func newDirStore(ctx context.Context, root string, timeout time.Duration) *dirStore {
	return &dirStore{ctx: ctx, root: root, timeout: timeout,
		permits:     make(chan struct{}, maxPendingCalls),
		listPermits: make(chan struct{}, maxPendingCalls),
		sweeping:    new(atomic.Bool), readUploads: os.ReadDir, seriesDirs: new(sync.Map)}
}

func (d *dirStore) path(key string) string { return filepath.Join(d.root, filepath.FromSlash(key)) }

// rootMissing reports whether the root has to be created, or an error if the policy forbids that.
func (d *dirStore) rootMissing() (bool, error) {
	_, err := os.Stat(d.root)
	missing := errors.Is(err, fs.ErrNotExist)
	if missing && d.policy != nil && !d.policy.MayCreate() {
		return true, permanent(fmt.Errorf("%s does not exist, but this cluster has uploaded "+
			"backups before: mount its file system, or create the directory if it is a new "+
			"location", d.root))
	}
	return missing, nil
}

// makeDir creates a directory under the root, and the root itself if the policy allows it.
func (d *dirStore) makeDir(path string) error {
	missing, err := d.rootMissing()
	if err == nil {
		err = mkdirAllSync(path)
	}
	if err == nil && missing && d.policy != nil {
		d.policy.Created(d.root)
	}
	return err
}

// callFS runs a file system call with a timeout, as a network file system can hang. The call cannot
// be interrupted, so it runs in a goroutine that may be abandoned.
func callFS[T any](parent context.Context, d *dirStore, call func() (T, error)) (zero T, err error) {
	if parent.Err() != nil {
		return zero, context.Cause(parent)
	}
	ctx, cancel := context.WithTimeoutCause(parent, d.timeout, timeoutError(d.timeout))
	defer cancel()
	select {
	case d.permits <- struct{}{}:
	case <-ctx.Done():
		return zero, context.Cause(ctx)
	}
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = call()
		<-d.permits
		done <- err
	}()
	select {
	case err := <-done:
		if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) ||
			errors.Is(err, syscall.EISDIR) || errors.Is(err, syscall.EROFS) {
			err = permanent(err)
		}
		return result, err
	case <-ctx.Done():
		return zero, context.Cause(ctx) // the GC closes a file that is opened later
	}
}

func (d *dirStore) do(ctx context.Context, call func() error) error {
	_, err := callFS(ctx, d, func() (struct{}, error) { return struct{}{}, call() })
	return err
}

// cleanUp runs a best-effort call, even if the bucket is closed.
func (d *dirStore) cleanUp(call func() error) {
	ctx, cancel := cleanupContext(d.ctx)
	defer cancel()
	_ = d.do(ctx, call)
}

func (d *dirStore) open(key string) (io.ReadCloser, error) {
	f, err := callFS(d.ctx, d, func() (*os.File, error) { return os.Open(d.path(key)) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil, port.ErrNotExist
	} else if err != nil {
		return nil, err
	}
	return &dirReader{store: d, file: f, buf: make([]byte, chunkBytes)}, nil
}

// dirReader has its own buffer, as an abandoned read may still write to it.
type dirReader struct {
	store       *dirStore
	file        *os.File
	buf, unread []byte
	err         error
}

func (r *dirReader) Read(p []byte) (int, error) {
	if len(r.unread) == 0 && r.err == nil {
		var n int
		n, r.err = callFS(r.store.ctx, r.store, func() (int, error) { return r.file.Read(r.buf) })
		r.unread = r.buf[:n]
	}
	if len(r.unread) == 0 {
		return 0, r.err
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

func (r *dirReader) Close() error {
	r.store.cleanUp(r.file.Close)
	return nil
}

func (*dirStore) variants(plain string) ([]string, error) {
	return []string{plain, plain + encryptedSuffix}, nil
}

func (d *dirStore) remove(key string) error {
	err := d.do(d.ctx, func() error { return os.Remove(d.path(key)) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (*dirStore) closeIdle() {}
