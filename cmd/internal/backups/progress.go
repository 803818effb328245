package backups

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/detcd/detcd/cmd/internal/fetch"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
)

// progressInterval is the time between progress lines. A day has thousands of log segments.
const progressInterval = 2 * time.Second

// progressBucket reports read progress at each full backup, and periodically, even within a large
// object. It is not safe for concurrent use.
type progressBucket struct {
	port.Bucket
	onReport   func(*progressBucket)
	current    archive.Object
	objects    int
	bytes      int64 // uncompressed
	lastReport time.Time
}

// WithProgress returns a backup series that prefetches and prints its progress, until stop is
// called.
func WithProgress(b Bucket, c *archive.Catalog) (_ *offline.BucketReader, stop func()) {
	return withReports(b, c, func(p *progressBucket) {
		fmt.Fprintf(b.Stderr, "Reading object %d, %s (%s stored); %s decompressed so far\n",
			p.objects, p.current.Name(), FormatBytes(p.current.Stored), FormatBytes(p.bytes))
	})
}

func withReports(
	b Bucket, c *archive.Catalog, onReport func(*progressBucket),
) (_ *offline.BucketReader, stop func()) {
	prefetcher := fetch.NewPrefetcher(b, c)
	p := &progressBucket{Bucket: prefetcher, onReport: onReport}
	return &offline.BucketReader{Bucket: p, Direct: b.raw, Catalog: c, Progress: p.startObject,
		Branch: b.branch,
		OnSkip: func(bad *offline.ObjectError) { reportSkipped(b.Stderr, bad) }}, prefetcher.Stop
}

// reportSkipped names an object that a restore does without.
func reportSkipped(out io.Writer, bad *offline.ObjectError) {
	verdict := "BAD"
	if bad.Unreadable() {
		verdict = "UNREADABLE"
	}
	fmt.Fprintf(out, "%s: %v. Trying other objects with the same entries.\n", verdict, bad)
}

// SyncWriter serializes the output of the replay and of parallel downloads.
type SyncWriter struct {
	mu        sync.Mutex
	out       io.Writer
	lastRetry time.Time
}

// Write implements io.Writer.
func (w *SyncWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.out.Write(p)
}

// ReportRetry is rate-limited, as an outage fails all downloads at once.
func (w *SyncWriter) ReportRetry(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.lastRetry) >= progressInterval {
		w.lastRetry = time.Now()
		fmt.Fprintf(w.out, "Retrying: %v\n", err)
	}
}

// mute silences downloads that outlive the command.
func (w *SyncWriter) mute() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.out = io.Discard
}

func (p *progressBucket) startObject(o archive.Object) {
	p.current = o
	p.objects++
	if o.Kind == archive.FullBackup {
		p.report()
	}
}

func (p *progressBucket) report() {
	p.lastReport = time.Now()
	p.onReport(p)
}

// Get implements port.Bucket.
func (p *progressBucket) Get(name string) (io.ReadCloser, error) {
	in, err := p.Bucket.Get(name)
	if err != nil {
		return nil, err
	}
	return countingReader{in, p}, nil
}

// countingReader adds the bytes that it reads to the progress.
type countingReader struct {
	io.ReadCloser
	progress *progressBucket
}

func (c countingReader) Read(b []byte) (int, error) {
	n, err := c.ReadCloser.Read(b)
	c.progress.bytes += int64(n)
	if time.Since(c.progress.lastReport) >= progressInterval {
		c.progress.report()
	}
	return n, err
}
