package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/detcd/detcd/cmd/internal/fetch"
	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/netio/bucket"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/port"
)

// backupCommand groups the commands for continuous backups.
func backupCommand(p *printer) *cobra.Command {
	c := &cobra.Command{Use: "backup <subcommand>", Short: "List or verify the backups in a bucket"}
	c.AddCommand(backupListCommand(p), backupVerifyCommand(p))
	return c
}

// bucketSource holds the flags that select the backups to read.
type bucketSource struct {
	options      bucket.Options
	series       string // empty for all
	branch       string
	retryTimeout time.Duration
}

// addListFlags adds the flags for listing objects.
func (s *bucketSource) addListFlags(f *pflag.FlagSet) {
	f.StringVar(&s.series, "series", "", "the `id` of one backup series in the bucket")
	f.Var(parse.DurationFlag(&s.retryTimeout, 5*time.Minute), "retry-timeout",
		"how long to retry a request while the bucket is unavailable")
	f.BoolVar(&s.options.MetadataCredentials, "metadata-credentials", false,
		"fetch credentials from the cloud metadata service if no others are found")
}

// addReadFlags adds the flags for listing and reading objects.
func (s *bucketSource) addReadFlags(f *pflag.FlagSet) {
	s.addListFlags(f)
	f.StringVar(&s.branch, "branch", "",
		"the `id` of one branch, if two clusters have written to the series")
	f.StringArrayVar(&s.options.IdentityFiles, "identity", nil,
		"a `file` with the private age or SSH key for encrypted backups (-: stdin); repeatable")
}

// retryingBucket retries failed requests. It prints as its URL.
type retryingBucket struct {
	port.Bucket
	fmt.Stringer
	// raw does not retry.
	raw port.Bucket
	// branch is the value of --branch.
	branch string
	// stderr is safe for concurrent use.
	stderr *syncWriter
}

// open opens a bucket for reading.
func (s *bucketSource) open(url string, stderr io.Writer) (_ retryingBucket, done func(), _ error) {
	// The Retrier checks its timeout only between attempts, so each gets a fraction of it.
	s.options.ResumeTimeout = max(s.retryTimeout/5, time.Millisecond)
	raw, err := bucket.Open(url, s.options)
	if err != nil {
		return retryingBucket{}, nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	b := retryingBucket{Stringer: raw, raw: raw, branch: s.branch, stderr: &syncWriter{out: stderr}}
	b.Bucket = &fetch.Retrier{Bucket: raw, Context: ctx, Timeout: s.retryTimeout,
		OnRetry: b.stderr.reportRetry}
	return b, func() {
		b.stderr.mute()
		cancel()
		_ = raw.Close() // it was only read
	}, nil
}

// withCatalogs opens a bucket and calls use with the selected backup series, oldest first. Each is
// listed from the given Raft index, as by archive.ListFrom.
func (s *bucketSource) withCatalogs(url string, fromIndex uint64, stderr io.Writer,
	use func(retryingBucket, []*archive.Catalog) error) error {
	b, closeBucket, err := s.open(url, stderr)
	if err != nil {
		return err
	}
	defer closeBucket()
	if s.branch != "" {
		fromIndex = 0 // the newest full backup may be on another branch
	}
	catalogs, err := s.catalogs(b, fromIndex)
	if err != nil {
		return err
	}
	return use(b, catalogs)
}

func (s *bucketSource) catalogs(b retryingBucket, fromIndex uint64) ([]*archive.Catalog, error) {
	if s.series != "" {
		c, err := archive.ListFrom(b, s.series, fromIndex)
		if err != nil || newestPoint(c).Index > 0 {
			return []*archive.Catalog{c}, err
		}
	}
	catalogs, err := allCatalogs(b, fromIndex)
	switch {
	case err != nil || s.series == "":
		return catalogs, err
	case len(catalogs) == 0:
		return nil, errNoBackups(b)
	}
	return nil, fmt.Errorf("%s has no backup series %q. It has:%s",
		b, s.series, formatChoices(catalogs))
}

// allCatalogs omits a series that its successor replaces, as that one's catalog includes it.
func allCatalogs(b port.Bucket, fromIndex uint64) ([]*archive.Catalog, error) {
	b = cacheListings(b)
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

func errNoBackups(b retryingBucket) error {
	return fmt.Errorf("%s has no backups: use the full URL of the members' --backup-to. "+
		"If this is it, the leader's server log says why nothing was uploaded. If they were "+
		"deleted from a bucket with versioning or Object Lock, see "+
		"docs/object-storage.md#recover-deleted-backups", b)
}

// formatChoices returns a line that identifies each backup series.
func formatChoices(catalogs []*archive.Catalog) string {
	var b strings.Builder
	for _, c := range catalogs {
		fmt.Fprintf(&b, "\n  --series %s  %s, up to %v", c.History, formatBytes(c.Stored()), newestPoint(c))
		b.WriteString(writtenBy(c.Head().Writer))
	}
	return b.String()
}

// writtenBy continues the description of a series with its last writer, if that is known.
func writtenBy(host string) string {
	if host == "" {
		return ""
	}
	return ", last written by " + host
}

// newestPoint returns the last point of any object in a backup series. A snapshot for etcdutl is
// uploaded after the log that leads to it, so if it is the newest, that log is lost.
func newestPoint(c *archive.Catalog) archive.Point {
	if n := len(c.EtcdSnapshots); n > 0 && c.EtcdSnapshots[n-1].Index > c.End().Index {
		return c.EtcdSnapshots[n-1].Point
	}
	return c.End()
}
