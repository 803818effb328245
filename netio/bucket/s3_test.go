package bucket

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/bucket/buckettest"
)

const s3URL = "s3://" + buckettest.Bucket + "/prod"

// serve makes a handler the S3 of this process. It may pass requests on to a fake.
func serve(t *testing.T, handle func(w http.ResponseWriter, r *http.Request, fake http.Handler)) {
	fake := httputil.NewSingleHostReverseProxy(
		&url.URL{Scheme: "http", Host: buckettest.StartFake(t).Address})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handle(w, r, fake)
	}))
	t.Cleanup(s.Close)
	use(t, buckettest.Env(t, s.Listener.Addr().String()))
}

func TestS3_ThatHangsIsAnError(t *testing.T) {
	serve(t, func(http.ResponseWriter, *http.Request, http.Handler) { <-t.Context().Done() })
	for _, err := range callAll(open(t, s3URL, Options{timeout: 100 * time.Millisecond})) {
		wantError(t, err, "no answer within")
	}
}

func TestS3_CloseEndsCallsThatHang(t *testing.T) {
	arrived := make(chan struct{}, 9)
	serve(t, func(http.ResponseWriter, *http.Request, http.Handler) {
		arrived <- struct{}{}
		<-t.Context().Done()
	})
	b := open(t, s3URL, Options{timeout: time.Hour})
	calls := []func() error{
		func() error { _, err := b.Put("a", writing(nil)); return err },
		func() error { _, err := b.Get("a"); return err },
		func() error { return b.Remove("a") },
		b.Check,
	}
	ended := make(chan error, len(calls))
	for _, call := range calls {
		go func() { ended <- call() }()
		<-arrived
	}
	check(t, b.Close())
	for range calls {
		wantError(t, <-ended, "closed")
	}
}

func TestS3_AnswerThatBreaksOffIsNoDamage(t *testing.T) {
	suite.Long(t, suite.RealTime)
	var sent atomic.Int64
	var hang atomic.Bool
	serve(t, func(w http.ResponseWriter, r *http.Request, fake http.Handler) {
		if r.Header.Get("Range") != "" && hang.Load() {
			<-r.Context().Done()
			return
		}
		r.Header.Del("Range") // so no download can be resumed
		answer := httptest.NewRecorder()
		fake.ServeHTTP(answer, r)
		for name, values := range answer.Header() {
			w.Header()[name] = values
		}
		w.WriteHeader(answer.Code)
		if r.Method == http.MethodGet {
			_, _ = io.CopyN(w, answer.Body, sent.Load())
			if w.(http.Flusher).Flush(); hang.Load() {
				<-r.Context().Done()
			}
		}
	})
	for _, o := range []Options{{}, keyed(t)} {
		for _, name := range []string{"a", "a.db"} {
			b := open(t, s3URL, o)
			stored := put(t, b, name, noise(200_000))
			for _, n := range []int64{2, 100, 184, stored / 2, stored - 1} {
				sent.Store(n)
				_, err := get(b, name)
				wantError(t, err)
			}
			hang.Store(true)
			shortTimeout := o
			shortTimeout.timeout = 100 * time.Millisecond
			_, err := get(open(t, s3URL, shortTimeout), name)
			wantError(t, err, "no answer within")
			hang.Store(false)
			sent.Store(0) // retried until the deadline
			_, err = get(open(t, s3URL, shortTimeout), name)
			wantError(t, err)
		}
	}
}

func TestS3_FailedPartLeavesNothing(t *testing.T) {
	var aborts atomic.Int32
	serve(t, func(w http.ResponseWriter, r *http.Request, fake http.Handler) {
		if r.Method == http.MethodDelete && r.URL.Query().Has("uploadId") {
			aborts.Add(1)
		}
		if r.URL.Query().Get("partNumber") == "2" {
			_, _ = io.Copy(io.Discard, r.Body)
			http.Error(w, "<Error><Code>QuotaExceeded</Code></Error>", http.StatusForbidden)
			return
		}
		fake.ServeHTTP(w, r)
	})
	b := open(t, s3URL, Options{})
	_, err := b.Put("a.db", func(w io.Writer) error {
		for range 3 {
			_, _ = w.Write(make([]byte, partBytes(0))) // it overlooks the error
		}
		return nil
	})
	wantError(t, err, "QuotaExceeded")
	if names := list(t, b, "", ""); names != nil || aborts.Load() != 1 {
		t.Errorf("objects: %v, aborts: %d", names, aborts.Load())
	}
}

func TestS3_AbortsUploadsThatCrashesHaveLeft(t *testing.T) {
	aborted := make(chan string, 9)
	serve(t, func(w http.ResponseWriter, r *http.Request, fake http.Handler) {
		switch query := r.URL.Query(); {
		case r.Method == http.MethodGet && query.Has("uploads") && query.Get("prefix") == "prod/h/":
			const upload = "<Upload><Key>prod/h/x</Key><UploadId>%s</UploadId>" +
				"<Initiated>%s</Initiated></Upload>"
			fmt.Fprintf(w, "<ListMultipartUploadsResult>"+upload+upload+
				"</ListMultipartUploadsResult>", "busy", time.Now().Format(time.RFC3339),
				"crashed", "2020-01-01T00:00:00Z")
		case r.Method == http.MethodDelete:
			aborted <- query.Get("uploadId")
			w.WriteHeader(http.StatusNoContent)
		default:
			fake.ServeHTTP(w, r)
		}
	})
	put(t, open(t, s3URL, Options{}), "h/a.db", make([]byte, partBytes(0)+1))
	if <-aborted != "crashed" { // the busy one is listed first
		t.Error("not the old upload alone was aborted")
	}
}

func TestS3_ListsManyPages(t *testing.T) {
	s := buckettest.StartFake(t)
	use(t, s.Env)
	b := open(t, s.URL, Options{})
	const objects = 1010
	for i := range objects {
		put(t, b, fmt.Sprintf("h/%04d.db", i), []byte("a"))
	}
	if names := list(t, b, "h/", "h/0004.db"); len(names) != objects-5 {
		t.Errorf("%d names", len(names))
	}
}

func TestS3_MemoryIsBounded(t *testing.T) {
	suite.Long(t, suite.RealTime)
	var requests atomic.Int32
	serve(t, func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		requests.Add(1)
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("ETag", "a")
		_, _ = io.WriteString(w, "<R><Bucket>b</Bucket><UploadId>1</UploadId></R>")
	})
	b, piece := open(t, s3URL, keyed(t)), noise(1<<20)
	allocated := func(pieces, size int) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := b.Put("a", func(w io.Writer) (err error) {
			for i := 0; i < pieces && err == nil; i++ {
				_, err = w.Write(piece[:size])
			}
			return err
		})
		check(t, err)
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	if n := allocated(1, 1000); n > 3<<20 || requests.Load() != 1 {
		t.Errorf("a small object takes %d bytes and %d requests", n, requests.Load())
	}
	if n := allocated(100, len(piece)); n > 32<<20 {
		t.Errorf("100 MiB take %d bytes", n)
	}
	var most int64
	for parts := range 10_000 {
		most += int64(partBytes(parts))
	}
	if most < 100<<30 {
		t.Errorf("S3's 10,000 parts hold %d bytes", most)
	}
}
