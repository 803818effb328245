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
	"github.com/detcd/detcd/node/archive"
	"github.com/detcd/detcd/node/port"
)

// backupCommand has the commands for what members have shipped to a bucket.
func backupCommand(p *printing) *cobra.Command {
	c := &cobra.Command{Use: "backup <subcommand>", Short: "List or verify the backups in a bucket"}
	c.AddCommand(backupListCommand(p), backupVerifyCommand(p))
	return c
}

// source is what flags say about the backups to read.
type source struct {
	options      bucket.Options
	history      string // empty: all
	retryTimeout time.Duration
}

// listingFlags are the flags of a command that needs only the names of objects.
func (s *source) listingFlags(f *pflag.FlagSet) {
	f.StringVar(&s.history, "history", "", "the `id` of one history in the bucket")
	f.Var(parse.DurationFlag(&s.retryTimeout, 5*time.Minute), "retry-timeout",
		"how long to retry a request while the bucket is unavailable")
	f.BoolVar(&s.options.MetadataCredentials, "metadata-credentials", false,
		"fetch credentials from the cloud metadata service if no others are found")
}

// readingFlags are those of one that reads objects.
func (s *source) readingFlags(f *pflag.FlagSet) {
	s.listingFlags(f)
	f.StringArrayVar(&s.options.IdentityFiles, "identity", nil,
		"a `file` with the private age or SSH key for encrypted backups (-: stdin); repeatable")
}

// openBucket is a bucket that retries. It prints as its URL.
type openBucket struct {
	port.Bucket
	fmt.Stringer
	// stderr is safe for concurrent use.
	stderr io.Writer
}

// with opens a bucket and calls use with the requested histories, oldest first. Each is listed
// from an entry on, as by archive.ListFrom.
func (s *source) with(url string, from uint64, stderr io.Writer,
	use func(openBucket, []*archive.Catalog) error) error {
	raw, err := bucket.Open(url, s.options)
	if err != nil {
		return err
	}
	defer raw.Close() // it is only read
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	notes := &notices{out: stderr}
	defer notes.mute()
	b := openBucket{Stringer: raw, stderr: notes, Bucket: &fetch.Retrier{
		Bucket: raw, Context: ctx, Timeout: s.retryTimeout, OnRetry: notes.retrying}}
	all, err := s.catalogs(b, from)
	if err != nil {
		return err
	}
	return use(b, all)
}

func (s *source) catalogs(b openBucket, from uint64) ([]*archive.Catalog, error) {
	if s.history != "" {
		c, err := archive.ListFrom(b, s.history, from)
		if err != nil || newest(c).Index > 0 {
			return []*archive.Catalog{c}, err
		}
	}
	all, err := allCatalogs(b, from)
	switch {
	case err != nil || s.history == "":
		return all, err
	case len(all) == 0:
		return nil, errNoBackups(b)
	}
	return nil, fmt.Errorf("%s has no history %q. It has:%s", b, s.history, choices(all))
}

func allCatalogs(b port.Bucket, from uint64) ([]*archive.Catalog, error) {
	names, err := archive.Histories(b)
	if err != nil {
		return nil, err
	}
	all := make([]*archive.Catalog, len(names))
	for i, name := range names {
		if all[i], err = archive.ListFrom(b, name, from); err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(all, func(a, b *archive.Catalog) int {
		return cmp.Compare(a.End().UnixMs, b.End().UnixMs)
	})
	return all, nil
}

func errNoBackups(b openBucket) error {
	return fmt.Errorf("%s has no backups: use the full URL of the members' --backup-to. "+
		"If this is it, the leader's server log says why nothing was uploaded", b)
}

// choices has a line for each history, with what tells it from the others.
func choices(all []*archive.Catalog) string {
	var b strings.Builder
	for _, c := range all {
		fmt.Fprintf(&b, "\n  --history %s  %s, up to %v", c.History, size(c.Stored()), newest(c))
	}
	return b.String()
}

// newest is the last point that any object of a history tells of. A file for etcdutl is uploaded
// after the log that leads to it: where it is the newest, that log is lost.
func newest(c *archive.Catalog) archive.Point {
	if n := len(c.Etcds); n > 0 && c.Etcds[n-1].Index > c.End().Index {
		return c.Etcds[n-1].Point
	}
	return c.End()
}
