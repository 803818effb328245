package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/bucket/buckettest"
	"github.com/detcd/detcd/node/backup/archive"
)

// MinIO and Garage notice a flipped bit, and fail the download as if they were unavailable.
func TestBackup_SurvivesBitRot(t *testing.T) {
	if program := filepath.Base(os.Getenv("DETCD_S3_SERVER")); program != "minio" &&
		program != "garage" {
		t.Skip("run by make s3-test, on MinIO and Garage")
	}
	s3 := buckettest.Start(t)
	buckettest.Setenv(t, s3.Env...)
	recipient, identity := newKey(t) // so that no two objects share any bytes
	config := configFor(t.TempDir())
	config.BackupTo, config.BackupRecipients = s3.URL, []string{recipient}
	revision := int64(1)
	during(t, startedWith(t, config), func(_ context.Context, c *clientv3.Client) error {
		put := func(key, value string) {
			succeed(t, errorOf(c.Put(t.Context(), key, value)))
			revision++
		}
		awaitFullBackups := func(n int) {
			if !processtest.Poll(suite.Timeout(), 250*time.Millisecond, func() bool {
				put("k", "early") // an idle member uploads nothing
				return len(fullBackupKeys(t, s3)) >= n
			}) {
				t.Fatalf("full backup %d is not uploaded", n)
			}
		}
		awaitFullBackups(1)
		for i := range 3 {
			value := make([]byte, 1<<20)
			_, _ = rand.Read(value) // never fails
			put(fmt.Sprint("large", i), string(value))
		}
		awaitFullBackups(2)
		put("k", "last")
		return nil // the member stops, and uploads the rest
	})

	keys := fullBackupKeys(t, s3)
	newest := keys[len(keys)-1]
	body, _, _, err := s3.Client.GetObject(t.Context(), buckettest.Bucket, newest,
		minio.GetObjectOptions{})
	succeed(t, err)
	defer body.Close()
	content, err := io.ReadAll(body)
	succeed(t, err)
	// In a later block the response has begun, and in the first it has not.
	for _, percent := range []int{90, 10} {
		flipStoredBit(t, s3, content[len(content)*percent/100:][:16])
		made, start := vacant(t), time.Now()
		out := says(t, "restore --retry-timeout 2s --from", s3.URL, identity, "--data-dir", made)
		t.Logf("after %v:\n%s", time.Since(start), out)
		mentions(t, out, "UNREADABLE: "+nameOfKey(newest))
		hasK(t, made, revision, "last")
	}
}

func nameOfKey(key string) string {
	return strings.TrimSuffix(strings.TrimPrefix(key, "prod/"), ".zst.age")
}

func fullBackupKeys(t *testing.T, s3 *buckettest.Server) (keys []string) {
	page, err := s3.Client.ListObjectsV2(buckettest.Bucket, "", "", "", "", 0)
	succeed(t, err)
	for _, stored := range page.Contents {
		if o, ok := archive.Parse(nameOfKey(stored.Key)); ok && o.Kind == archive.FullBackup {
			keys = append(keys, stored.Key)
		}
	}
	return keys
}

// flipStoredBit changes an object on the server's disk. It searches for the object's bytes, so that
// it does not depend on the server's layout.
func flipStoredBit(t *testing.T, s3 *buckettest.Server, sample []byte) {
	flipped := false
	// Errors are ignored, as the server's temporary files come and go.
	_ = filepath.WalkDir(s3.Dir, func(path string, _ fs.DirEntry, _ error) error {
		content, _ := os.ReadFile(path)
		if i := bytes.Index(content, sample); i >= 0 {
			content[i] ^= 1
			succeed(t, os.WriteFile(path, content, 0o600))
			flipped = true
		}
		return nil
	})
	if !flipped {
		t.Fatal("no file of the server has the object's bytes")
	}
}
