package bucket

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7"
)

var errListOrder = permanent(errors.New("the server lists objects out of order, or twice: " +
	"backups need a bucket that sorts them, with no cache in front of it"))

// list has a deadline for each page: a versioned bucket returns any number of empty pages while it
// skips delete markers.
func (s *s3Store) list(prefix, after string, visit func(key string, size int64) bool) error {
	start := ""
	if after > prefix { // some servers mishandle a start outside of the prefix
		if !strings.HasPrefix(after, prefix) {
			return context.Cause(s.ctx)
		}
		start = s.prefix + after
	}
	var last, token string
	page, err := s.listPage(prefix, start, "")
	for err == nil {
		for _, object := range page.Contents {
			// Pruning depends on the order within a directory. Servers order directories
			// differently.
			if object.Key <= last && path.Dir(object.Key) == path.Dir(last) {
				return errListOrder
			}
			last = object.Key
			key, hasPrefix := strings.CutPrefix(object.Key, s.prefix)
			if !hasPrefix {
				continue
			}
			s.listed.add(key)
			if !visit(key, object.Size) {
				return nil
			}
		}
		if !page.IsTruncated {
			return nil
		}
		if page.NextContinuationToken == token && len(page.Contents) == 0 {
			return errListOrder
		}
		token = page.NextContinuationToken
		err = s.retry(func() (err error) {
			page, err = s.listPage(prefix, "", token) // the token replaces the start
			return err
		})
	}
	return err
}

func (s *s3Store) listPage(prefix, start, token string) (page minio.ListBucketV2Result, err error) {
	err = s.request(s.ctx, 0, func(ctx context.Context, c *minio.Core) error {
		// This call takes no context. Its requests end with ctx, but its retry delays don't.
		var result minio.ListBucketV2Result
		done := make(chan error, 1)
		go func() {
			var err error
			result, err = c.ListObjectsV2(s.bucket, s.prefix+prefix, start, token, "", 0)
			done <- err
		}()
		select {
		case err := <-done:
			page = result
			if err == nil && !isListing(page) {
				return fmt.Errorf("the response of %s is not an S3 listing: check the endpoint, "+
					"and any proxy in front of it", c.EndpointURL().Host)
			}
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	return page, err
}

// isListing is false for an error page with status 200. The client decodes any XML or HTML as an
// empty last page, which would make an older state look the newest.
func isListing(page minio.ListBucketV2Result) bool {
	return page.Name != "" || page.Prefix != "" || page.MaxKeys > 0 || page.IsTruncated ||
		len(page.Contents) > 0
}

// variants returns only keys that a listing has shown: in a versioned bucket, deleting a key that
// never existed leaves a delete marker.
func (s *s3Store) variants(plain string) ([]string, error) {
	keys := s.listed.take(plain)
	if keys != nil {
		return keys, nil
	}
	defer s.listed.take(plain)
	err := s.list(plain, "", func(key string, _ int64) bool {
		if strings.TrimSuffix(key, encryptedSuffix) == plain {
			keys = append(keys, key)
		}
		return key < plain+encryptedSuffix
	})
	return keys, err
}

// listedKeys caches recently listed keys, so that pruning needs no extra listing for each object.
type listedKeys struct {
	mu   sync.Mutex
	keys map[string]bool
}

func (l *listedKeys) add(key string) {
	const capacity = 1 << 12
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.keys == nil || len(l.keys) >= capacity {
		l.keys = map[string]bool{}
	}
	l.keys[key] = true
}

// take returns and forgets the plain and the encrypted variant of a key, as far as they are cached.
func (l *listedKeys) take(key string) (found []string) {
	plain := strings.TrimSuffix(key, encryptedSuffix)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range []string{plain, plain + encryptedSuffix} {
		if l.keys[key] {
			found = append(found, key)
			delete(l.keys, key)
		}
	}
	return found
}
