package bucket

import (
	"bytes"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/detcd/detcd/netio/bucket/buckettest"
)

// denyIf gives the bucket a policy.
func denyIf(t *testing.T, denied func(*http.Request) bool) {
	useProxy(t).SetFaults(func(_ int, r *http.Request) buckettest.Fault {
		if denied(r) {
			return buckettest.Deny
		}
		return buckettest.None
	})
}

func TestCheck_TriesAMultipartUpload(t *testing.T) {
	denyIf(t, func(r *http.Request) bool { return r.URL.Query().Has("partNumber") })
	wantError(t, open(t, s3URL, Options{}).Check(), "multipart", "kms:Decrypt")
}

func TestCheck_NeedsNeitherDeleteNorOverwrite(t *testing.T) {
	writes := map[string]int{}
	denyIf(t, func(r *http.Request) bool {
		if r.Method == http.MethodPut {
			writes[r.URL.Path]++
		}
		return r.Method == http.MethodDelete || writes[r.URL.Path] > 1
	})
	for range 2 {
		b := open(t, s3URL, Options{})
		check(t, b.Check())
		if names := list(t, b, "", ""); names != nil {
			t.Errorf("listed %v", names)
		}
	}
}

func TestS3_ServerSideEncryption(t *testing.T) {
	const header = "X-Amz-Server-Side-Encryption"
	for query, want := range map[string]string{
		"?sse=AES256":                         "AES256",
		"?sse=aws:kms&sse-kms-key-id=alias/k": "aws:kms" + "alias/k",
	} {
		denyIf(t, func(r *http.Request) bool {
			got := r.Header.Get(header) + r.Header.Get(header+"-Aws-Kms-Key-Id")
			writes := r.Method == http.MethodPut || r.Method == http.MethodPost
			if writes && !r.URL.Query().Has("uploadId") {
				return got != want
			}
			return got != "" // S3 rejects the headers anywhere else
		})
		wantError(t, open(t, s3URL, Options{}).Check(), "?sse=")
		b := open(t, s3URL+query, Options{})
		check(t, b.Check())
		content := noise(partBytes(0) + 1)
		put(t, b, "a.db", content)
		got, err := get(b, "a.db")
		if err != nil || !bytes.Equal(got, content) {
			t.Errorf("%s: %d bytes, %v", query, len(got), err)
		}
	}
}

// In a versioned bucket each DELETE leaves a marker.
func TestS3_RemovesOnlyKeysThatExist(t *testing.T) {
	var mu sync.Mutex
	var requests []string
	denyIf(t, func(r *http.Request) bool {
		mu.Lock()
		defer mu.Unlock()
		if r.Method != http.MethodPut {
			requests = append(requests, r.Method+strings.TrimPrefix(r.URL.Path, "/backups"))
		}
		return false
	})
	b := open(t, s3URL, Options{})
	put(t, b, "a", nil)
	put(t, b, "b", nil)
	put(t, open(t, s3URL, keyed(t)), "c", nil)
	check(t, b.Remove("a"))
	for _, name := range list(t, b, "", "") {
		check(t, b.Remove(name))
	}
	check(t, b.Remove("a"))
	want := []string{"GET/", "DELETE/prod/a.zst",
		"GET/", "DELETE/prod/b.zst", "DELETE/prod/c.zst.age", "GET/"}
	mu.Lock()
	defer mu.Unlock()
	if !slices.Equal(requests, want) {
		t.Errorf("requests %q, want %q", requests, want)
	}
}

// The upload only buffers its byte, and sends no request.
func TestS3_PartsForR2HaveOneSize(t *testing.T) {
	useProxy(t)
	b := open(t, s3URL+"?endpoint=account.r2.cloudflarestorage.com", Options{})
	u := b.store.create("a").(*s3Upload)
	check(t, writing([]byte("a"))(u))
	first := u.partSize()
	u.parts = slices.Grow(u.parts, 9999)[:9999]
	if u.partSize() != first {
		t.Errorf("the first part has %d bytes, the last %d", first, u.partSize())
	}
}
