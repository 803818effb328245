package runbook_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"github.com/detcd/detcd/internal/e2e/runbook"
	"github.com/detcd/detcd/netio/bucket/buckettest"
)

func TestRestoreFromBucket_BehindDeleteMarkers(t *testing.T) {
	if filepath.Base(os.Getenv("DETCD_S3_SERVER")) != "minio" {
		t.Skip("run by make s3-test, on MinIO")
	}
	runbook.Run(t, func(s *runbook.Site) {
		const name, bucket = "object-storage.md#recover-deleted-backups", buckettest.Bucket
		s3, ctx := buckettest.Start(t), t.Context()
		if err := errors.Join(s3.Client.RemoveBucket(ctx, bucket),
			s3.Client.MakeBucket(ctx, bucket, minio.MakeBucketOptions{ObjectLocking: true}),
			s3.Client.SetObjectLockConfig(ctx, bucket, new(minio.Compliance), new(uint(1)),
				new(minio.Days))); err != nil {
			t.Fatal(err)
		}
		// The backups' markers sort after these, so they are in a later page and batch.
		for i := range 510 {
			_, err := s3.Client.Client.PutObject(ctx, bucket, fmt.Sprint("prod/-", i),
				strings.NewReader("x"), 1, minio.PutObjectOptions{SendContentMd5: true})
			if err != nil {
				t.Fatal(err)
			}
		}
		useBucket(s, s3)
		c, m := bootstrapDetcd(s, "ETCD_BACKUP_TO=s3://backups/prod")
		uploaded := awaitUpload(s)
		c.Kill()
		m[0].Sh("aws s3 rm --quiet --recursive s3://backups/prod/")
		out, err := m[0].Try("detcdutl restore --from s3://backups/prod --data-dir restored")
		if err == nil || !strings.Contains(out, name) {
			t.Fatalf("error %v, output: %s", err, out)
		}
		r := s.Open(name)
		for step := 1; step <= 3; step++ {
			r.Step(step).On(m[0])
		}
		restoreFromBucket(s, m, uploaded, nil)
	})
}
