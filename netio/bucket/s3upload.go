package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"path"
	"time"

	"github.com/minio/minio-go/v7"
)

// partBytes is the size of the part that follows so many. S3 takes 10,000, which makes 520 GB.
func partBytes(parts int) int { return 8 << 20 << min(parts/2000, 4) }

// s3Upload holds one part in memory. An object that fits into it is a single request.
type s3Upload struct {
	store *s3Store
	key   string
	part  []byte
	id    string // of the upload in parts, once it has begun
	parts []minio.CompletePart
}

func (s *s3Store) create(key string) upload { return &s3Upload{store: s, key: s.prefix + key} }

func (u *s3Upload) Write(p []byte) (int, error) {
	return fill(&u.part, p, func() int { return partBytes(len(u.parts)) }, u.sendPart)
}

// checksum has the server refuse what was damaged on its way. MD5 is the one that all know, and
// buckets with object locks ask for it.
func (u *s3Upload) checksum() string {
	sum := md5.Sum(u.part)
	return base64.StdEncoding.EncodeToString(sum[:])
}

func (u *s3Upload) sendPart() error {
	s := u.store
	if u.id == "" {
		s.abortAbandoned(path.Dir(u.key) + "/")
		err := s.request(s.life, 0, func(ctx context.Context) (err error) {
			u.id, err = s.client.NewMultipartUpload(ctx, s.bucket, u.key, minio.PutObjectOptions{})
			return err
		})
		if err != nil {
			return err
		}
	}
	return s.request(s.life, len(u.part), func(ctx context.Context) error {
		number := len(u.parts) + 1
		sent, err := s.client.PutObjectPart(ctx, s.bucket, u.key, u.id, number,
			bytes.NewReader(u.part), int64(len(u.part)),
			minio.PutObjectPartOptions{Md5Base64: u.checksum(), DisableContentSha256: true})
		u.parts = append(u.parts, minio.CompletePart{PartNumber: number, ETag: sent.ETag})
		return err
	})
}

func (u *s3Upload) commit() error {
	s := u.store
	if u.id == "" {
		return s.request(s.life, len(u.part), func(ctx context.Context) error {
			stored, err := s.client.PutObject(ctx, s.bucket, u.key, bytes.NewReader(u.part),
				int64(len(u.part)), u.checksum(), "",
				minio.PutObjectOptions{DisableContentSha256: true})
			if err == nil && stored.ETag == "" { // a page for browsers may say 200 to anything
				return fmt.Errorf("%s answers an upload without an ETag, so it is no server of S3: "+
					"look at the endpoint", s.endpoint.Host)
			}
			return err
		})
	}
	if err := u.sendPart(); err != nil {
		return err
	}
	// Some servers copy the parts now: they get as long as a hundredth of them takes to send.
	return s.request(s.life, len(u.parts)*(partBytes(0)/100), func(ctx context.Context) error {
		_, err := s.client.CompleteMultipartUpload(ctx, s.bucket, u.key, u.id, u.parts,
			minio.PutObjectOptions{})
		return err
	})
}

func (u *s3Upload) abort() {
	if u.id == "" {
		return
	}
	ctx, cancel := afterlife(u.store.life)
	defer cancel()
	_ = u.store.request(ctx, 0, func(ctx context.Context) error { // or abortAbandoned does it
		return u.store.client.AbortMultipartUpload(ctx, u.store.bucket, u.key, u.id)
	})
}

// abortAbandoned removes the parts that crashes have left in a folder: no list of objects shows
// them, but they are paid for. The credentials need not allow it.
func (s *s3Store) abortAbandoned(folder string) {
	const age, most = 24 * time.Hour, 100
	_ = s.request(s.life, 0, func(ctx context.Context) error {
		found, err := s.client.ListMultipartUploads(ctx, s.bucket, folder, "", "", "/", most)
		for _, u := range found.Uploads {
			if err == nil && !u.Initiated.IsZero() && time.Since(u.Initiated) > age {
				err = s.client.AbortMultipartUpload(ctx, s.bucket, u.Key, u.UploadID)
			}
		}
		return err
	})
}
