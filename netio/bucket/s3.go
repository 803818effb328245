package bucket

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/detcd/detcd/node/port"
)

// attempts is how often a request is made. Who calls the bucket tries again in any case.
const attempts = 3

// s3Store keeps objects below a prefix in a bucket of S3.
type s3Store struct {
	location
	life        context.Context
	patience    time.Duration
	client      *minio.Core
	transport   *http.Transport
	credentials *provider
}

func newS3Store(life context.Context, at location, o Options) (*s3Store, error) {
	transport, err := newTransport(o.patience)
	if err != nil {
		return nil, err
	}
	s := &s3Store{location: at, life: life, patience: o.patience, transport: transport,
		credentials: &provider{life: life, options: o, region: at.region, transport: transport,
			looking: make(chan struct{}, 1)}}
	s.client, err = minio.NewCore(at.endpoint.Host, &minio.Options{
		Creds: credentials.New(s.credentials), Secure: at.endpoint.Scheme == "https",
		Transport: transport, Region: at.region, MaxRetries: attempts})
	if err != nil {
		return nil, fmt.Errorf("the endpoint of the bucket: %w", err)
	}
	return s, nil
}

// newTransport speaks HTTP/1 only: there a request that is given up takes its connection along.
func newTransport(patience time.Duration) (*http.Transport, error) {
	t := &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: patience}).DialContext,
		TLSHandshakeTimeout: patience,
		TLSClientConfig:     &tls.Config{MinVersion: tls.VersionTLS12},
		IdleConnTimeout:     time.Minute,
		DisableCompression:  true,
	}
	if file := os.Getenv("AWS_CA_BUNDLE"); file != "" {
		pem, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
		t.TLSClientConfig.RootCAs = x509.NewCertPool()
		if !t.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %s holds no certificate in PEM", file)
		}
	}
	return t, nil
}

func (s *s3Store) release() { s.transport.CloseIdleConnections() }

// request makes one, with a deadline that leaves a slow line the time to send so many bytes.
func (s *s3Store) request(life context.Context, bytes int, call func(context.Context) error) error {
	const bytesInPatience = 1 << 20
	limit := s.patience * time.Duration(1+bytes/bytesInPatience)
	ctx, cancel := context.WithTimeoutCause(life, limit, silent(limit))
	defer cancel()
	return s.explain(ctx, call(ctx))
}

// watch is the context of an answer that may be of any length. It ends when the server has been
// waited for too long at a time. What the caller takes between two waits does not count.
type watch struct {
	context.Context
	cancel   context.CancelCauseFunc
	timer    *time.Timer
	patience time.Duration
}

// watch returns one that waits.
func (s *s3Store) watch() *watch {
	ctx, cancel := context.WithCancelCause(s.life)
	timer := time.AfterFunc(s.patience, func() { cancel(silent(s.patience)) })
	return &watch{ctx, cancel, timer, s.patience}
}

func (w *watch) wait()  { w.timer.Reset(w.patience) }
func (w *watch) pause() { w.timer.Stop() }
func (w *watch) end()   { w.pause(); w.cancel(nil) }

func (s *s3Store) open(key string) (io.ReadCloser, error) {
	w := s.watch()
	body, _, _, err := s.client.GetObject(w, s.bucket, s.prefix+key, minio.GetObjectOptions{})
	if err != nil {
		defer w.end()
		return nil, s.explain(w, err)
	}
	w.pause()
	return &s3Reader{s, w, body}, nil
}

type s3Reader struct {
	store *s3Store
	watch *watch
	body  io.ReadCloser
}

func (r *s3Reader) Read(p []byte) (int, error) {
	r.watch.wait()
	n, err := r.body.Read(p)
	r.watch.pause()
	if err != io.EOF {
		err = r.store.explain(r.watch, err)
	}
	return n, err
}

func (r *s3Reader) Close() error {
	r.watch.end()
	_ = r.body.Close() // it was only read
	return nil
}

func (s *s3Store) list(prefix, after string, visit func(key string, size int64) bool) error {
	w := s.watch()
	defer w.end()
	o := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true, FetchOwner: new(false)}
	if after > prefix { // some servers stumble over a start outside of the prefix
		if !strings.HasPrefix(after, prefix) {
			return context.Cause(w)
		}
		o.StartAfter = s.prefix + after
	}
	last := ""
	for object := range s.client.ListObjectsIter(w, s.bucket, o) {
		w.pause()
		if object.Err != nil {
			return s.explain(w, object.Err)
		}
		// Else a list may never end, and pruning goes by the order. Servers sort folders in their
		// own ways.
		if object.Key <= last && path.Dir(object.Key) == path.Dir(last) {
			return fmt.Errorf("%s lists objects out of order, or twice: backups need a bucket "+
				"that sorts them, with no cache in front of it", s.endpoint.Host)
		}
		last = object.Key
		key, below := strings.CutPrefix(object.Key, s.prefix)
		if below && !visit(key, object.Size) {
			return nil
		}
		w.wait()
	}
	return s.explain(w, w.Err()) // the client ends a list without a word when its context ends
}

func (s *s3Store) remove(key string) error {
	err := s.request(s.life, 0, func(ctx context.Context) error {
		return s.client.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{})
	})
	if errors.Is(err, port.ErrNotExist) {
		return nil
	}
	return err
}

// explain says what to do about an error of the client. It wraps none: their texts may quote a
// request with its secrets, and an io.ErrUnexpectedEOF would pass for a damaged object.
func (s *s3Store) explain(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%s: %w", s.endpoint.Host, context.Cause(ctx))
	}
	answer, answered := errors.AsType[minio.ErrorResponse](err)
	text := s.credentials.hide(err.Error())
	if !answered {
		return errors.New(text)
	}
	var advice string
	switch answer.Code {
	case minio.NoSuchKey:
		return port.ErrNotExist
	case minio.NoSuchBucket:
		advice = "; make the bucket " + s.bucket + " first"
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "ExpiredToken":
		advice = "; the credentials from " + s.credentials.origin() + " are wrong or have expired"
	case minio.AccessDenied:
		advice = "; the credentials from " + s.credentials.origin() + " are wrong, or lack the " +
			"right to do this in the bucket " + s.bucket
	case minio.AuthorizationHeaderMalformed, minio.InvalidRegion, "PermanentRedirect":
		advice = "; name the bucket's region with AWS_REGION or ?region="
	case "RequestTimeTooSkewed":
		advice = "; set this machine's clock"
	}
	return fmt.Errorf("%s answers %s: %.300s%s", s.endpoint.Host, s.credentials.hide(answer.Code),
		strings.TrimSuffix(strings.Join(strings.Fields(text), " "), "."), advice)
}
