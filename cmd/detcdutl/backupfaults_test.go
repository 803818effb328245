package main

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/bucket/buckettest"
	"github.com/detcd/detcd/node/backup/archive"
)

// behindGateway uploads revisions 1 to 9, with full backups at 1 and 5. It passes the requests for
// one object to handle, and returns the bucket's URL.
func behindGateway(t *testing.T, kind archive.Kind, revision int64,
	handle func(w http.ResponseWriter, r *http.Request, s3 http.Handler)) string {
	s3 := buckettest.StartFake(t)
	buckettest.Setenv(t, s3.Env...)
	trickle{"a", 9, 5, time.Second}.upload(t, s3.URL)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s3.Address})
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, name, _ := strings.Cut(strings.TrimSuffix(r.URL.Path, ".zst"), "/prod/")
		if o, ok := archive.Parse(name); ok && o.Kind == kind && o.Revision == revision {
			handle(w, r, forward)
		} else {
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(gateway.Close)
	t.Setenv("AWS_ENDPOINT_URL", gateway.URL)
	return s3.URL
}

func TestBackup_RetriesAProxys404(t *testing.T) {
	var requests atomic.Int32
	from := behindGateway(t, archive.Log, 9,
		func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
			if requests.Add(1) <= 3 {
				s3 = http.NotFoundHandler()
			}
			s3.ServeHTTP(w, r)
		})
	made := vacant(t)
	mentions(t, says(t, "restore --from", from, "--data-dir", made), "Retrying: ", "404")
	hasK(t, made, 9, "9")
}

// Garage answers like this if a block has rotted on its disk.
func TestBackup_WorksAroundABodyThatBreaksOff(t *testing.T) {
	suite.Long(t, suite.RealTime)
	var requests atomic.Int32
	from := behindGateway(t, archive.FullBackup, 5,
		func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
			requests.Add(1)
			whole := httptest.NewRecorder()
			s3.ServeHTTP(whole, r)
			maps.Copy(w.Header(), whole.Header())
			w.WriteHeader(whole.Code)
			_, _ = w.Write(whole.Body.Next(max(0, whole.Body.Len()-20)))
		})
	for _, timeout := range []string{"0s", "500ms"} {
		made := vacant(t)
		requests.Store(0)
		out := says(t, "restore --from", from, "--retry-timeout", timeout, "--data-dir", made)
		// The backoff allows at most 12 requests in 500 ms, and over 30 in the default 5 minutes.
		if n := requests.Load(); n > 20 {
			t.Errorf("--retry-timeout %s made %d requests", timeout, n)
		}
		mentions(t, out, "UNREADABLE: a/base/", "interrupted")
		hasK(t, made, 9, "9")
	}
}

// Each full backup would cost all retries again.
func TestRestore_StopsIfNoDownloadWorks(t *testing.T) {
	suite.Long(t, suite.RealTime)
	s3 := buckettest.StartFake(t)
	proxy := buckettest.NewProxy(t, s3)
	buckettest.Setenv(t, proxy.Env...)
	trickle{"a", 9, 5, time.Second}.upload(t, s3.URL)
	proxy.SetFaults(func(_ int, r *http.Request) buckettest.Fault {
		if strings.HasSuffix(r.URL.Path, ".zst") {
			return buckettest.SlowDown
		}
		return buckettest.None
	})
	out, err := run("restore", "--from", s3.URL, "--retry-timeout=0s", "--data-dir", vacant(t))
	if err == nil || strings.Count(out, "Reading object") != 1 {
		t.Fatalf("error %v, printed\n%s", err, out)
	}
	mentions(t, err.Error(), "the bucket is still unavailable")
}
