// Package bucket implements port.Bucket, which stores backups in S3 or in a directory.
//
// A store (s3.go, dir.go) maps keys to bytes. Objects are compressed and encrypted (coding.go), and
// key suffixes give the format (names.go), so the zstd and age tools can read them too.
//
// Errors that a retry cannot fix have a Permanent method (errors.go). A Bucket is safe for
// concurrent use.
package bucket

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/detcd/detcd/node/port"
)

// Options configures a bucket.
type Options struct {
	// Recipients are age or SSH public keys, or files of them. If there are any, objects are
	// encrypted.
	Recipients []string
	// IdentityFiles hold age or SSH private keys, for decryption. "-" is stdin.
	IdentityFiles []string
	// MetadataCredentials allows fetching credentials from the cloud metadata service.
	MetadataCredentials bool
	// Dir decides whether a file URL's missing directory may be created. If Dir is nil, it may.
	Dir DirPolicy
	// ResumeTimeout, unless 0, shortens the minute for which an interrupted S3 download or listing
	// is retried. It is for callers that have their own limit on retries.
	ResumeTimeout time.Duration

	// timeout bounds each wait for the store. Tests shorten it.
	timeout time.Duration
}

// DirPolicy decides whether a missing directory is new or lost. It must be safe for concurrent use.
type DirPolicy interface {
	// MayCreate reports whether an upload may create it. If not, uploads and listings fail.
	MayCreate() bool
	// Created is called after an upload has created it.
	Created(path string)
}

const defaultTimeout = 20 * time.Second

// A store maps keys to bytes. Its calls return in bounded time, and immediately once its context is
// canceled.
type store interface {
	create(key string) upload
	// open returns an error that wraps port.ErrNotExist if the key is missing.
	open(key string) (io.ReadCloser, error)
	// list visits keys in order.
	list(prefix, after string, visit func(key string, size int64) bool) error
	// variants returns the keys to remove for an object: its unencrypted key, its encrypted one,
	// both or neither.
	variants(plain string) ([]string, error)
	remove(key string) error
	// closeIdle closes idle connections.
	closeIdle()
}

// An upload is an object that is invisible until commit. After an error only abort may be called.
type upload interface {
	io.Writer
	commit() error
	abort()
}

// Bucket implements port.Bucket.
type Bucket struct {
	url    string
	store  store
	keys   keyring
	ctx    context.Context
	cancel context.CancelCauseFunc
	// The results of the latest listing and upload. They are separate, as the permissions are.
	listed, uploaded atomic.Pointer[error]
}

var _ port.Bucket = (*Bucket)(nil)

var errClosed = permanent(errors.New("the bucket is closed"))

// Open parses the URL, s3://bucket/prefix or file:///directory, and loads the keys. It accesses
// neither the network nor the directory. Its errors contain no secrets.
func Open(url string, o Options) (*Bucket, error) {
	if o.timeout == 0 {
		o.timeout = defaultTimeout
	}
	loc, err := parseURL(url)
	if err != nil {
		return nil, err
	}
	b := &Bucket{url: loc.displayURL}
	b.keys, err = readKeys(o)
	if err != nil {
		return nil, err
	}
	b.ctx, b.cancel = context.WithCancelCause(context.Background())
	if loc.dir != "" {
		dir := newDirStore(b.ctx, loc.dir, o.timeout)
		dir.policy = o.Dir
		b.store = dir
	} else if b.store, err = newS3Store(b.ctx, loc, o); err != nil {
		b.cancel(errClosed)
		return nil, err
	}
	return b, nil
}

// String returns the URL, safe for logs.
func (b *Bucket) String() string { return b.url }

// Close cancels calls in flight. Later calls fail.
func (b *Bucket) Close() error {
	b.cancel(errClosed)
	b.store.closeIdle()
	return nil
}

// Check tests listing and each kind of upload. It does not require the permission to delete, which
// a bucket that keeps backups forever may withhold.
func (b *Bucket) Check() error {
	// The key is unique, as a bucket may forbid overwrites. List skips it, as it has no suffix.
	key := "detcd-check-" + rand.Text()
	if err := b.list(key, "", func(string, int64) bool { return false }); err != nil {
		return fmt.Errorf("list %s: %w", b, err)
	}
	_, err := b.upload(key, func(w io.Writer) error {
		_, err := io.WriteString(w, checkContent)
		return err
	})
	if err != nil {
		return fmt.Errorf("write to %s: %w", b, err)
	}
	_ = b.store.remove(key)
	if s, ok := b.store.(*s3Store); ok {
		if err := s.checkMultipart(key + "-multipart"); err != nil {
			b.record(&b.uploaded, err)
			return fmt.Errorf("write to %s: %w", b, err)
		}
	}
	return nil
}

const checkContent = "detcd wrote this object to test its permissions. It can be deleted.\n"

// Err returns the errors of the latest listing and upload. It makes no request, and works after
// Close.
func (b *Bucket) Err() error {
	var errs []error
	for _, err := range []*error{b.listed.Load(), b.uploaded.Load()} {
		if err != nil && *err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", b, *err))
		}
	}
	return errors.Join(errs...)
}

// record keeps a request's result for Err, unless Close may have interrupted the request.
func (b *Bucket) record(latest *atomic.Pointer[error], err error) {
	if b.ctx.Err() == nil {
		latest.Store(&err)
	}
}

func (b *Bucket) list(prefix, after string, visit func(key string, stored int64) bool) error {
	err := b.store.list(prefix, after, visit)
	b.record(&b.listed, err)
	return err
}

// Put implements port.Bucket. It waits for no listing: a stopping member has only seconds for it.
func (b *Bucket) Put(name string, write func(io.Writer) error) (int64, error) {
	if err := b.checkRequest(name); err != nil {
		return 0, err
	}
	f := formatOf(name, len(b.keys.recipients) > 0)
	stored, err := b.upload(f.key(name), func(w io.Writer) error {
		return b.keys.encode(w, f, write)
	})
	if err != nil {
		return stored, fmt.Errorf("put %s: %w", name, err)
	}
	return stored, nil
}

func (b *Bucket) upload(key string, write func(io.Writer) error) (int64, error) {
	u := b.store.create(key)
	sw := &stickyWriter{ctx: b.ctx, w: u}
	err := write(sw)
	if err == nil {
		err = sw.err
	}
	var stored int64
	if err == nil {
		stored = sw.bytes
		err = u.commit()
		b.record(&b.uploaded, err)
	} else if sw.err != nil { // otherwise the caller has failed, not the bucket
		b.record(&b.uploaded, sw.err)
	}
	if err != nil {
		u.abort()
	}
	return stored, err
}

// stickyWriter counts bytes and keeps the first error, so that a caller that ignores an error
// cannot commit an incomplete object.
type stickyWriter struct {
	ctx   context.Context
	w     io.Writer
	bytes int64
	err   error
}

func (s *stickyWriter) Write(p []byte) (n int, err error) {
	if s.err == nil {
		s.err = context.Cause(s.ctx)
	}
	if s.err == nil {
		n, s.err = s.w.Write(p)
		s.bytes += int64(n)
	}
	return n, s.err
}

// Get implements port.Bucket. It finds both encrypted and unencrypted objects.
func (b *Bucket) Get(name string) (io.ReadCloser, error) {
	if err := b.checkRequest(name); err != nil {
		return nil, err
	}
	likelyEncrypted := len(b.keys.identities) > 0
	f := formatOf(name, likelyEncrypted)
	stored, err := b.store.open(f.key(name))
	// A proxy may replace the server's NoSuchKey with its own error page.
	if first := err; errors.Is(first, port.ErrNotExist) || errors.Is(first, errPlainNotFound) {
		f = formatOf(name, !likelyEncrypted)
		stored, err = b.store.open(f.key(name))
		if errors.Is(err, port.ErrNotExist) {
			err = first
		}
	}
	if err == nil {
		stored, err = b.keys.decode(stored, f)
	}
	if err != nil {
		return nil, fmt.Errorf("get %s: %w", name, err)
	}
	return stored, nil
}

// List implements port.Bucket. It skips keys that are not in an object's format (see parseKey).
func (b *Bucket) List(prefix, after string, visit func(name string, stored int64) bool) error {
	names := nameSorter{prefix: prefix, after: after, visit: visit}
	if err := b.list(prefix, after, names.add); err != nil {
		return fmt.Errorf("list %s: %w", b, err)
	}
	names.flush()
	return nil
}

// Remove implements port.Bucket.
func (b *Bucket) Remove(name string) error {
	if err := b.checkRequest(name); err != nil {
		return err
	}
	keys, err := b.store.variants(formatOf(name, false).key(name))
	if err != nil {
		return fmt.Errorf("remove %s: %w", name, err)
	}
	for _, key := range keys {
		if err := b.store.remove(key); err != nil {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	return nil
}

func (b *Bucket) checkRequest(name string) error {
	if !validName(name) {
		return permanent(fmt.Errorf("invalid object name %q", name))
	}
	return context.Cause(b.ctx)
}

func timeoutError(timeout time.Duration) error {
	return fmt.Errorf("no answer within %v", timeout.Round(time.Millisecond))
}
