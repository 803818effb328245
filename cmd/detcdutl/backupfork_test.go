package main

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// After a fork one cluster leaves the series, so the bucket has a second one.
func TestVerify_TheAdviceAtAForkWorks(t *testing.T) {
	write := func(dir, bucket, value string) {
		config := configFor(dir)
		config.BackupTo = urlOf(bucket)
		member := startedWith(t, config)
		put, err := clientOf(t, member.ClientAddr().String(), "").Put(t.Context(), "k", value)
		succeed(t, err)
		awaitUploaded(t, bucket, put.Header.Revision)
		spans := listed(t, bucket)[0].Spans
		soonSo(t, "it is noted", func() bool { return hasNoted(t, member, spans[0].To.Entry) })
		succeed(t, member.Close(t.Context()))
	}
	dir, bucket, other := t.TempDir(), t.TempDir(), t.TempDir()
	write(dir, bucket, "shared")
	cloneDir, cloneBucket := copyOfBucket(t, dir), copyOfBucket(t, bucket)
	write(dir, bucket, "original")
	// Only a rollback in place continues the series.
	for _, file := range filesOf(t, dir, "member/*") {
		succeed(t, os.RemoveAll(file))
	}
	succeed(t, os.CopyFS(filepath.Join(dir, "member"), os.DirFS(filepath.Join(cloneDir, "member"))))
	write(dir, cloneBucket, "clone")
	for _, file := range filesOf(t, cloneBucket, "*/log/*") {
		name, err := filepath.Rel(cloneBucket, file)
		succeed(t, err, os.Rename(file, filepath.Join(bucket, name)))
	}
	write(t.TempDir(), other, "next series")
	succeed(t, os.CopyFS(bucket, os.DirFS(other)))

	refusal := refuses(t, "backup verify", bucket)
	mentions(t, refusal, "has forked")
	advice := regexp.MustCompile(`(--series \w+ )?--branch \w+`).FindString(refusal)
	says(t, "backup verify "+advice, bucket)
	mentions(t, says(t, "restore "+advice, "--from", bucket, "--data-dir", vacant(t)),
		"has had two writers")
}
