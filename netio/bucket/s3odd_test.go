package bucket

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

// This file has servers that answer otherwise than S3 does.

// The endpoint names a page for browsers, such as the server's console.
func TestS3_APageOfTheWebStoresNothing(t *testing.T) {
	serve(t, func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = io.WriteString(w, "<html><body>Please log in</body></html>")
	})
	b := open(t, s3URL, Options{})
	for _, size := range []int{1, partBytes(0) + 1} {
		_, err := b.Put("a.db", writing(make([]byte, size)))
		wantError(t, err)
	}
	wantError(t, b.Check(), "endpoint")
}

// A cache in front of the server gives the first page each time.
func TestS3_AListThatRepeatsItselfEnds(t *testing.T) {
	var pages atomic.Int32
	serve(t, func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		fmt.Fprintf(w, "<ListBucketResult><IsTruncated>%t</IsTruncated>"+
			"<NextContinuationToken>a</NextContinuationToken>"+
			"<Contents><Key>prod/h/a.zst</Key></Contents><Contents><Key>prod/h/b.zst</Key></Contents>"+
			"</ListBucketResult>", pages.Add(1) < 100)
	})
	err := open(t, s3URL, Options{}).List("h/", "", func(string, int64) bool { return true })
	wantError(t, err, "order")
}

// A proxy quotes the request, and the client cuts that in the midst of a long token.
func TestS3_APartOfASecretIsNotRepeated(t *testing.T) {
	serve(t, func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		http.Error(w, "refused: "+r.Header.Get("X-Amz-Security-Token"), http.StatusBadRequest)
	})
	t.Setenv("AWS_SESSION_TOKEN", strings.Repeat("hush-", 220))
	err := open(t, s3URL, Options{}).Check()
	if wantError(t, err, "refused"); strings.Contains(err.Error(), "hush") {
		t.Errorf("the secret is repeated: %v", err)
	}
}

func TestS3_APlain404IsTransient(t *testing.T) {
	for _, page := range []string{"", "404 page not found", "<html><body>404</body></html>"} {
		serve(t, func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
			http.Error(w, page, http.StatusNotFound)
		})
		for _, err := range callAll(open(t, s3URL, Options{})) {
			if wantError(t, err, "proxy"); isPermanent(err) {
				t.Errorf("%q is permanent: %v", page, err)
			}
		}
	}
}

// Get tries two keys, and only one of the requests reaches the server.
func TestS3_APlain404SaysNothingAboutAKey(t *testing.T) {
	serve(t, func(w http.ResponseWriter, r *http.Request, fake http.Handler) {
		if strings.HasSuffix(r.URL.Path, encryptedSuffix) {
			fake = http.NotFoundHandler()
		}
		fake.ServeHTTP(w, r)
	})
	for _, o := range []Options{{}, {IdentityFiles: keyed(t).IdentityFiles}} {
		b := open(t, s3URL, o)
		roundTrip(t, b)
		_, err := get(b, "unknown")
		wantError(t, err, "proxy")
	}
}
