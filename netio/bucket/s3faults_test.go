package bucket

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/bucket/buckettest"
	"github.com/detcd/detcd/node/port"
)

func useProxy(t *testing.T) *buckettest.Proxy {
	p := buckettest.NewProxy(t, buckettest.StartFake(t))
	use(t, p.Env)
	return p
}

// inTurn fails the next requests in these ways. It first shows each request to edit.
func inTurn(p *buckettest.Proxy, edit func(*http.Request), faults ...buckettest.Fault) {
	first := p.Requests() + 1
	p.SetFaults(func(n int, r *http.Request) buckettest.Fault {
		edit(r)
		if n-first < len(faults) {
			return faults[n-first]
		}
		return buckettest.None
	})
}

func TestS3_DownloadResumes(t *testing.T) {
	suite.Long(t, suite.RealTime)
	const cut, busy = buckettest.BreakOff, buckettest.SlowDown
	p := useProxy(t)
	o := keyed(t)
	content := noise(500_000)
	put(t, open(t, s3URL, o), "a", content)
	for timeout, faults := range map[time.Duration][]buckettest.Fault{
		time.Minute: {cut, cut, busy, busy, busy, buckettest.Reset, cut},
		time.Second: {buckettest.Stall, cut, buckettest.Hang},
	} {
		var unpinned atomic.Int32
		inTurn(p, func(r *http.Request) {
			if r.Header.Get("Range") == "" || r.Header.Get("If-Match") == "" {
				unpinned.Add(1)
			}
		}, faults...)
		o.timeout = timeout
		got, err := get(open(t, s3URL, o), "a")
		if err != nil || !bytes.Equal(got, content) || unpinned.Load() != 1 {
			t.Errorf("%v: %d bytes, %d full requests, %v", faults, len(got), unpinned.Load(), err)
		}
	}
}

// The client's own attempts at a request take less than a second.
func TestS3_UploadOutlastsAnOutage(t *testing.T) {
	suite.Long(t, suite.RealTime)
	p := useProxy(t)
	var firstParts, lastParts, completions atomic.Int32
	p.SetFaults(func(_ int, r *http.Request) buckettest.Fault {
		var failing *atomic.Int32
		switch query := r.URL.Query(); {
		case query.Get("partNumber") == "1":
			firstParts.Add(1)
		case query.Has("partNumber"):
			failing = &lastParts
		case query.Has("uploadId") && r.Method == http.MethodPost:
			failing = &completions
		}
		if failing != nil && failing.Add(1) <= maxAttempts+1 {
			return buckettest.SlowDown
		}
		return buckettest.None
	})
	b := open(t, s3URL, Options{})
	content := noise(partBytes(0) + 1)
	put(t, b, "a.db", content)
	if got, err := get(b, "a.db"); err != nil || !bytes.Equal(got, content) || firstParts.Load() != 1 {
		t.Errorf("%d bytes, after %d uploads of the first part: %v", len(got), firstParts.Load(), err)
	}
}

// A .db object has no checksum at this layer, so a wrong splice would go unnoticed.
func TestS3_DownloadNeverMixesVersions(t *testing.T) {
	p := useProxy(t)
	b := open(t, s3URL, Options{})
	content := noise(1000)
	replace := func() { put(t, b, "a.db", make([]byte, len(content))) }
	for _, c := range []struct {
		ignored   string // by the server
		meanwhile func()
		want      error
	}{
		{"", replace, errNoResume},
		{"If-Match", replace, errNoResume},
		{"Range", func() {}, errNoResume},
		{"", func() { check(t, b.Remove("a.db")) }, port.ErrNotExist},
	} {
		put(t, b, "a.db", content)
		inTurn(p, func(r *http.Request) { r.Header.Del(c.ignored) }, buckettest.BreakOff)
		r, err := b.Get("a.db")
		check(t, err)
		c.meanwhile()
		got, err := io.ReadAll(r)
		check(t, r.Close())
		if !errors.Is(err, c.want) || isPermanent(err) || !bytes.HasPrefix(content, got) {
			t.Errorf("ignoring %q: %d bytes, %v", c.ignored, len(got), err)
		}
	}
}

func TestS3_OnlyRefusalsArePermanent(t *testing.T) {
	suite.Long(t, suite.RealTime)
	p := useProxy(t)
	b := open(t, s3URL, Options{})
	for _, f := range []buckettest.Fault{buckettest.SlowDown, buckettest.Reset, buckettest.Deny} {
		p.SetFaults(func(int, *http.Request) buckettest.Fault { return f })
		_, err := b.Get("a")
		wantError(t, err)
		if isPermanent(err) != (f == buckettest.Deny) {
			t.Errorf("permanent: %t, %v", isPermanent(err), err)
		}
	}
}

// The pages together take longer than the timeout, and one breaks off.
func TestS3_ListPassesEmptyPages(t *testing.T) {
	suite.Long(t, suite.RealTime)
	var requests atomic.Int32
	serve(t, func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		page, _ := strconv.Atoi(r.FormValue("continuation-token"))
		time.Sleep(50 * time.Millisecond)
		n := requests.Add(1)
		switch {
		case r.Form.Has("start-after") != (page == 0):
			deny(w, r)
		case n == 5:
			fmt.Fprint(w, "<ListBucketResult><IsTr")
		case page < 25:
			fmt.Fprintf(w, "<ListBucketResult><IsTruncated>true</IsTruncated>"+
				"<NextContinuationToken>%d</NextContinuationToken></ListBucketResult>", page+1)
		default:
			fmt.Fprint(w, "<ListBucketResult><Contents><Key>prod/h/b.zst</Key></Contents>"+
				"</ListBucketResult>")
		}
	})
	names := list(t, open(t, s3URL, Options{timeout: time.Second}), "h/", "h/a")
	if !slices.Equal(names, []string{"h/b"}) {
		t.Errorf("listed %v", names)
	}
}

func TestS3_PutWaitsForNoListing(t *testing.T) {
	useProxy(t).SetFaults(func(_ int, r *http.Request) buckettest.Fault {
		if r.Method == http.MethodGet {
			return buckettest.Hang
		}
		return buckettest.None
	})
	b := open(t, s3URL, Options{timeout: time.Hour})
	defer time.AfterFunc(time.Minute, func() { _ = b.Close() }).Stop() // fails a waiting Put
	go func() { _ = b.List("", "", func(string, int64) bool { return true }) }()
	for _, size := range []int{1, partBytes(0) + 1} {
		put(t, b, "h/a.db", make([]byte, size))
	}
}
