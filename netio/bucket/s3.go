package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/detcd/detcd/node/port"
)

// maxAttempts limits the S3 client's quick retries. Callers of the bucket retry after longer
// outages, except within a download, a listing or a multipart upload, which would lose its
// progress.
const maxAttempts = 3

// s3Store stores objects under a prefix in an S3 bucket.
type s3Store struct {
	location
	ctx      context.Context
	timeout  time.Duration
	sessions *sessionCache
	listed   listedKeys
	// resumeTimeout bounds retry.
	resumeTimeout time.Duration
}

func newS3Store(ctx context.Context, loc location, o Options) (*s3Store, error) {
	return &s3Store{location: loc, ctx: ctx, timeout: o.timeout,
		resumeTimeout: min(cmp.Or(o.ResumeTimeout, 3*o.timeout), 3*o.timeout),
		sessions:      &sessionCache{ctx: ctx, location: loc, options: o},
	}, checkCABundle()
}

func (s *s3Store) closeIdle() { s.sessions.closeIdle() }

// An operation sends a request. It may be retried.
type operation func(context.Context, *minio.Core) error

// request runs op with a timeout that lets a slow link send the given bytes.
func (s *s3Store) request(parent context.Context, bytes int, op operation) error {
	const bytesPerTimeout = 1 << 20
	timeout := s.timeout * time.Duration(1+bytes/bytesPerTimeout)
	ctx, cancel := context.WithTimeoutCause(parent, timeout, timeoutError(timeout))
	defer cancel()
	return s.run(ctx, op)
}

var regionName = regexp.MustCompile(`^[\w-]+$`)

// run runs op in the bucket's region. Like the AWS CLI, it follows a server that names another
// region than the configured one.
func (s *s3Store) run(ctx context.Context, op operation) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	session, err := s.sessions.get(ctx)
	if err != nil {
		return err
	}
	region := *session.region.Load()
	if region == "" {
		err = session.send(ctx, "", func(ctx context.Context, c *minio.Core) (err error) {
			region, err = c.GetBucketLocation(ctx, s.bucket)
			return err
		})
		if errResp, ok := errors.AsType[minio.ErrorResponse](err); ok && isPermanentResponse(errResp) {
			region = defaultRegion // the lookup is optional
		} else if err != nil {
			return s.classifyError(ctx, session, err)
		}
		session.region.Store(&region)
	}
	err = session.send(ctx, region, op)
	errResp, _ := errors.AsType[minio.ErrorResponse](err)
	if errResp.Region != region && regionName.MatchString(errResp.Region) &&
		errResp.StatusCode <= http.StatusForbidden {
		err = session.send(ctx, errResp.Region, op)
		if err == nil {
			session.region.Store(&errResp.Region)
		}
	}
	return s.classifyError(ctx, session, err)
}

// send gives op a client of its own, because a client's region is fixed. That is cheap: the
// connections belong to the transport.
func (s *session) send(ctx context.Context, region string, op operation) error {
	endpoint := s.endpoint(region)
	keys := s.credentials
	static := credentials.NewStaticV4(keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken)
	client, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds:        static,
		Secure:       endpoint.Scheme == "https",
		Transport:    roundTripper{ctx, s, region},
		Region:       region,
		BucketLookup: s.addressing,
		MaxRetries:   maxAttempts,
	})
	if err != nil {
		return fmt.Errorf("bucket endpoint: %w", err)
	}
	client.SetS3EnableDualstack(s.dualStack)
	return op(ctx, client)
}

// roundTripper adds three things that the client lacks: a context for every call, endpoints with a
// path, and new AWS regions.
type roundTripper struct {
	ctx     context.Context
	session *session
	region  string
}

func (t roundTripper) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(t.ctx)
	signed := *r.URL
	if host := regionalHost(r.URL.Host, t.region); host != r.URL.Host {
		r.URL.Host = host
		r.Host = host
	}
	if base := t.session.customEndpoint; base != nil && base.Path != "" {
		r.URL.RawPath = base.EscapedPath() + r.URL.EscapedPath()
		r.URL.Path = base.Path + r.URL.Path
	}
	if *r.URL != signed {
		keys := t.session.credentials
		r = signer.SignV4(*r, keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken,
			cmp.Or(t.region, defaultRegion))
	}
	return t.session.transport.RoundTrip(r)
}

func (s *s3Store) remove(key string) error {
	err := s.request(s.ctx, 0, func(ctx context.Context, c *minio.Core) error {
		return c.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{})
	})
	if errors.Is(err, port.ErrNotExist) {
		return nil
	}
	return err
}
