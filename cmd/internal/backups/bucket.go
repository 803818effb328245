// Package backups reads a bucket or a snapshot file for the command-line tools, so that they have
// the same flags, retries and messages. Package offline does the replay.
//
// Concurrency: its functions block, and have one caller. Only a Bucket's Stderr is shared.
package backups

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/pflag"

	"github.com/detcd/detcd/cmd/internal/fetch"
	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/netio/bucket"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
)

// Source holds the flags that select the backups to read.
type Source struct {
	Series       string // empty for all
	Branch       string
	options      bucket.Options
	retryTimeout time.Duration
	ctx          context.Context // cancels all requests, unless it is nil
}

// AddListFlags adds the flags for listing objects.
func (s *Source) AddListFlags(f *pflag.FlagSet) {
	f.StringVar(&s.Series, "series", "", "the `id` of one backup series in the bucket")
	f.Var(parse.DurationFlag(&s.retryTimeout, 5*time.Minute), "retry-timeout",
		"how long to retry a request while the bucket is unavailable")
	f.BoolVar(&s.options.MetadataCredentials, "metadata-credentials", false,
		"fetch credentials from the cloud metadata service if no others are found")
}

// AddReadFlags adds the flags for listing and reading objects.
func (s *Source) AddReadFlags(f *pflag.FlagSet) {
	s.AddListFlags(f)
	f.StringVar(&s.Branch, "branch", "",
		"the `id` of one branch, if two clusters have written to the series")
	f.StringArrayVar(&s.options.IdentityFiles, "identity", nil,
		"a `file` with the private age or SSH key for encrypted backups (-: stdin); repeatable")
}

// Bucket retries failed requests. It prints as its URL.
type Bucket struct {
	port.Bucket
	fmt.Stringer
	// raw does not retry.
	raw port.Bucket
	// branch is the value of --branch.
	branch string
	// Stderr is safe for concurrent use.
	Stderr *SyncWriter
}

// Open opens a bucket for reading.
func (s *Source) Open(url string, stderr io.Writer) (_ Bucket, done func(), _ error) {
	// The Retrier checks its timeout only between attempts, so each gets a fraction of it.
	s.options.ResumeTimeout = max(s.retryTimeout/5, time.Millisecond)
	raw, err := bucket.Open(url, s.options)
	if err != nil {
		return Bucket{}, nil, err
	}
	ctx, cancel := context.WithCancel(cmp.Or(s.ctx, context.Background()))
	context.AfterFunc(ctx, func() { _ = raw.Close() }) // it is only read
	b := Bucket{Stringer: raw, raw: raw, branch: s.Branch, Stderr: &SyncWriter{out: stderr}}
	b.Bucket = &fetch.Retrier{Bucket: raw, Context: ctx, Timeout: s.retryTimeout,
		OnRetry: b.Stderr.ReportRetry}
	return b, func() {
		b.Stderr.mute()
		cancel()
	}, nil
}

// WithCatalogs opens a bucket and calls use with the selected backup series, oldest first. Each is
// listed from the given Raft index, as by archive.ListFrom.
func (s *Source) WithCatalogs(url string, fromIndex uint64, stderr io.Writer,
	use func(Bucket, []*archive.Catalog) error) error {
	b, closeBucket, err := s.Open(url, stderr)
	if err != nil {
		return err
	}
	defer closeBucket()
	if s.Branch != "" {
		fromIndex = 0 // the newest full backup may be on another branch
	}
	catalogs, err := s.catalogs(b, fromIndex)
	if err != nil {
		return err
	}
	return use(b, catalogs)
}

func (s *Source) catalogs(b Bucket, fromIndex uint64) ([]*archive.Catalog, error) {
	if s.Series != "" {
		c, err := archive.ListFrom(b, s.Series, fromIndex)
		if err != nil || NewestPoint(c).Index > 0 {
			return []*archive.Catalog{c}, err
		}
	}
	catalogs, err := AllCatalogs(b, fromIndex)
	switch {
	case err != nil || s.Series == "":
		return catalogs, err
	case len(catalogs) == 0:
		return nil, NoneError(b)
	}
	return nil, fmt.Errorf("%s has no backup series %q. It has:%s",
		b, s.Series, formatChoices(catalogs))
}

// AllCatalogs omits a series that its successor replaces, as that one's catalog includes it.
func AllCatalogs(b port.Bucket, fromIndex uint64) ([]*archive.Catalog, error) {
	b = CacheListings(b)
	names, err := archive.ListCandidates(b)
	if err != nil {
		return nil, err
	}
	catalogs := make([]*archive.Catalog, len(names))
	for i, name := range names {
		catalogs[i], err = archive.ListFrom(b, name, fromIndex)
		if err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(catalogs, func(a, b *archive.Catalog) int {
		return cmp.Compare(a.End().UnixMs, b.End().UnixMs)
	})
	return catalogs, nil
}

// NoneError returns the error for a bucket without backups.
func NoneError(b Bucket) error {
	return fmt.Errorf("%s has no backups: use the full URL of the members' --backup-to. "+
		"If this is it, the leader's server log says why nothing was uploaded. If they were "+
		"deleted from a bucket with versioning or Object Lock, see "+
		"docs/object-storage.md#recover-deleted-backups", b)
}

// formatChoices returns a line that identifies each backup series.
func formatChoices(catalogs []*archive.Catalog) string {
	var b strings.Builder
	for _, c := range catalogs {
		fmt.Fprintf(&b, "\n  --series %s  %s, up to %v", c.History, FormatBytes(c.Stored()), NewestPoint(c))
		b.WriteString(WrittenBy(c.Head().Writer))
	}
	return b.String()
}

// FormatBytes formats a size in a bucket.
func FormatBytes(bytes int64) string { return humanize.Bytes(uint64(bytes)) }

// WrittenBy continues the description of a series with its last writer, if that is known.
func WrittenBy(host string) string {
	if host == "" {
		return ""
	}
	return ", last written by " + host
}

// NewestPoint returns the last point of any object in a backup series. A snapshot for etcdutl is
// uploaded after the log that leads to it, so if it is the newest, that log is lost.
func NewestPoint(c *archive.Catalog) archive.Point {
	if n := len(c.EtcdSnapshots); n > 0 && c.EtcdSnapshots[n-1].Index > c.End().Index {
		return c.EtcdSnapshots[n-1].Point
	}
	return c.End()
}

// Location returns the argument for bucket.Open, if --from is a URL or a directory of
// backups. If a directory also has a member's data, that takes precedence.
func Location(from string) (location string, found bool) {
	if bucket.IsURL(from) {
		return from, true
	}
	dir, err := filepath.Abs(from)
	_, hasWAL := datadir.FindLog(disk.System, from)
	if err != nil || from == "" || hasWAL || !datadir.Vacant(disk.System, from) {
		return "", false
	}
	b, err := bucket.Open(dir, bucket.Options{})
	if err != nil {
		return "", false
	}
	defer b.Close() // it is only read
	err = b.List("", "", func(name string, _ int64) bool {
		_, found = archive.Parse(name)
		return !found
	})
	return dir, found && err == nil
}
