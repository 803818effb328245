package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// errNoResume ends a download, but a new one may succeed.
var errNoResume = errors.New("the download was interrupted and cannot be resumed: the object was " +
	"replaced, or the server does not support ranges")

// s3Download reads one version of an object. If a response is interrupted or stalls, it requests
// the rest, so decryption and decompression see an unbroken stream.
type s3Download struct {
	store  *s3Store
	key    string
	etag   string
	size   int64 // negative if unknown
	offset int64
	eof    bool

	// The current response. The body is nil between responses.
	body   io.ReadCloser
	ctx    context.Context
	cancel context.CancelCauseFunc
}

func (s *s3Store) open(key string) (io.ReadCloser, error) {
	d := &s3Download{store: s, key: s.prefix + key}
	if err := d.request(); err != nil {
		return nil, err
	}
	return d, nil
}

// startWatchdog limits one wait for the server. The time between two reads does not count.
func (d *s3Download) startWatchdog() *time.Timer {
	cancel := d.cancel
	return time.AfterFunc(d.store.timeout, func() { cancel(timeoutError(d.store.timeout)) })
}

// request starts a response at the offset.
func (d *s3Download) request() error {
	var o minio.GetObjectOptions
	if d.offset > 0 && errors.Join(o.SetMatchETag(d.etag), o.SetRange(d.offset, 0)) != nil {
		return errNoResume // there is no ETag
	}
	d.ctx, d.cancel = context.WithCancelCause(d.store.ctx)
	defer d.startWatchdog().Stop()
	var info minio.ObjectInfo
	var header http.Header
	var status int
	err := d.store.run(d.ctx, func(ctx context.Context, c *minio.Core) (err error) {
		d.body, info, header, err = c.GetObject(ctx, d.store.bucket, d.key, o)
		status = minio.ToErrorResponse(err).StatusCode
		return err
	})
	switch {
	case status == http.StatusPreconditionFailed, status == http.StatusRequestedRangeNotSatisfiable:
		err = errNoResume
	case err != nil:
	case d.offset == 0:
		d.etag = info.ETag
		d.size = info.Size
	case info.ETag != d.etag, // servers may ignore If-Match and Range
		!strings.HasPrefix(header.Get("Content-Range"), fmt.Sprintf("bytes %d-", d.offset)):
		err = errNoResume
	}
	if err != nil {
		_ = d.Close()
	}
	return err
}

func (d *s3Download) Read(p []byte) (n int, err error) {
	if !d.eof {
		err = d.store.retry(func() (err error) {
			n, err = d.read(p)
			return err
		})
	}
	if n == 0 && d.eof {
		return 0, io.EOF
	}
	return n, err
}

// read returns an error only if it made no progress.
func (d *s3Download) read(p []byte) (int, error) {
	if d.body == nil {
		if err := d.request(); err != nil {
			return 0, err
		}
	}
	defer d.startWatchdog().Stop()
	n, err := d.body.Read(p)
	d.offset += int64(n)
	if err == nil {
		return n, nil
	}
	d.eof = d.offset == d.size || err == io.EOF && d.offset > d.size
	err = cmp.Or(context.Cause(d.ctx), err)
	_ = d.Close()
	if n > 0 || d.eof {
		return n, nil
	}
	// Not wrapped: io.ErrUnexpectedEOF would look like a corrupt object.
	return 0, fmt.Errorf("the download was interrupted after %d bytes: %v", d.offset, err)
}

// Close ends the current response.
func (d *s3Download) Close() error {
	d.cancel(nil)
	if d.body != nil {
		_ = d.body.Close() // it was only read
		d.body = nil
	}
	return nil
}
