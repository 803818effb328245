package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// partBytes returns the next part's size. S3 allows 10,000 parts, which makes 520 GB.
func partBytes(parts int) int { return 8 << 20 << min(parts/2000, 4) }

// uniformPartBytes is for Cloudflare R2, which requires parts of one size. It allows 335 GB.
const uniformPartBytes = 32 << 20

// encryption is the server-side encryption that uploads request, if any.
type encryption struct{ algorithm, kmsKey string }

// Type implements encrypt.ServerSide. The client only distinguishes SSE-C from the other types.
func (encryption) Type() encrypt.Type { return encrypt.S3 }

// Marshal implements encrypt.ServerSide.
func (e encryption) Marshal(h http.Header) {
	if e.algorithm != "" {
		h.Set(encrypt.SseGenericHeader, e.algorithm)
	}
	if e.kmsKey != "" {
		h.Set(encrypt.SseKmsKeyID, e.kmsKey)
	}
}

// s3Upload holds one part in memory. An object that fits into it is a single request.
type s3Upload struct {
	store *s3Store
	key   string
	part  []byte
	id    string // multipart upload id, once started
	parts []minio.CompletePart
	host  string // of the server, from the first Write
}

func (s *s3Store) create(key string) upload {
	s.listed.take(key) // the cached variants become outdated
	return &s3Upload{store: s, key: s.prefix + key}
}

func (u *s3Upload) Write(p []byte) (int, error) {
	if u.host == "" {
		session, err := u.store.sessions.get(u.store.ctx)
		if err != nil {
			return 0, err
		}
		u.host = session.endpoint("").Hostname()
	}
	return bufferedWrite(&u.part, p, u.partSize, u.flush)
}

func (u *s3Upload) partSize() int {
	if strings.HasSuffix(u.host, ".r2.cloudflarestorage.com") {
		return uniformPartBytes
	}
	return partBytes(len(u.parts))
}

// checksum lets the server detect corruption in transit. All servers support MD5, and buckets with
// object locks require it.
func (u *s3Upload) checksum() string {
	sum := md5.Sum(u.part)
	return base64.StdEncoding.EncodeToString(sum[:])
}

func (u *s3Upload) flush() error {
	if u.id == "" {
		go u.store.abortAbandoned(path.Dir(u.key) + "/") // its listing may hang until the timeout
	}
	return u.sendPart()
}

func (u *s3Upload) sendPart() (err error) {
	defer func() {
		if isPermanent(err) && u.store.ctx.Err() == nil {
			err = fmt.Errorf("multipart upload, which large backups need (with SSE-KMS it "+
				"requires kms:Decrypt): %w", err)
		}
	}()
	s := u.store
	if u.id == "" {
		err := s.request(s.ctx, 0, func(ctx context.Context, c *minio.Core) (err error) {
			u.id, err = c.NewMultipartUpload(ctx, s.bucket, u.key,
				minio.PutObjectOptions{ServerSideEncryption: s.encryption})
			return err
		})
		if err != nil {
			return err
		}
	}
	return u.request(len(u.part), func(ctx context.Context, c *minio.Core) error {
		number := len(u.parts) + 1
		sent, err := c.PutObjectPart(ctx, s.bucket, u.key, u.id, number,
			bytes.NewReader(u.part), int64(len(u.part)),
			minio.PutObjectPartOptions{Md5Base64: u.checksum(), DisableContentSha256: true})
		if err == nil {
			u.parts = append(u.parts, minio.CompletePart{PartNumber: number, ETag: sent.ETag})
		}
		return err
	})
}

// request is s3Store.request with the timeout of a download, for the steps of a multipart upload.
func (u *s3Upload) request(bytes int, op operation) error {
	return u.store.retry(func() error { return u.store.request(u.store.ctx, bytes, op) })
}

func (u *s3Upload) commit() error {
	s := u.store
	if u.id == "" {
		return s.request(s.ctx, len(u.part), func(ctx context.Context, c *minio.Core) error {
			stored, err := c.PutObject(ctx, s.bucket, u.key, bytes.NewReader(u.part),
				int64(len(u.part)), u.checksum(), "",
				minio.PutObjectOptions{DisableContentSha256: true,
					ServerSideEncryption: s.encryption})
			if err == nil && stored.ETag == "" { // a web server may return 200 for anything
				return fmt.Errorf("%s answers an upload without an ETag, so it is not an S3 "+
					"server: check the endpoint", c.EndpointURL().Host)
			}
			return err
		})
	}
	return u.commitMultipart()
}

func (u *s3Upload) commitMultipart() error {
	s := u.store
	if err := u.sendPart(); err != nil {
		return err
	}
	// Some servers copy the parts now. Allow 1% of their upload timeout.
	size := len(u.parts) * (partBytes(0) / 100)
	return u.request(size, func(ctx context.Context, c *minio.Core) error {
		_, err := c.CompleteMultipartUpload(ctx, s.bucket, u.key, u.id, u.parts,
			minio.PutObjectOptions{})
		return err
	})
}

// checkMultipart uploads one small part. Multipart uploads need more permissions than a PUT, and
// the first real one may come months after the setup.
func (s *s3Store) checkMultipart(key string) error {
	u := &s3Upload{store: s, key: s.prefix + key, part: []byte(checkContent)}
	if err := u.commitMultipart(); err != nil {
		u.abort()
		return err
	}
	_ = s.remove(key)
	return nil
}

func (u *s3Upload) abort() {
	if u.id == "" {
		return
	}
	ctx, cancel := cleanupContext(u.store.ctx)
	defer cancel()
	// If this fails, abortAbandoned does it later.
	_ = u.store.request(ctx, 0, func(ctx context.Context, c *minio.Core) error {
		return c.AbortMultipartUpload(ctx, u.store.bucket, u.key, u.id)
	})
}

// abortAbandoned aborts the multipart uploads that crashes have left under dirPrefix. Their parts
// are billed, but not listed as objects. The permission for this is optional.
func (s *s3Store) abortAbandoned(dirPrefix string) {
	const minAge, maxUploads = 24 * time.Hour, 100
	_ = s.request(s.ctx, 0, func(ctx context.Context, c *minio.Core) error {
		found, err := c.ListMultipartUploads(ctx, s.bucket, dirPrefix, "", "", "/", maxUploads)
		for _, u := range found.Uploads {
			if err == nil && !u.Initiated.IsZero() && time.Since(u.Initiated) > minAge {
				err = c.AbortMultipartUpload(ctx, s.bucket, u.Key, u.UploadID)
			}
		}
		return err
	})
}
