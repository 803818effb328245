package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/detcd/detcd/netio/bucket"
	"github.com/detcd/detcd/node/archive"
)

// backupCommand has the commands for what members have shipped to a bucket.
func backupCommand(p *printing) *cobra.Command {
	c := &cobra.Command{Use: "backup <subcommand>", Short: "Look at the backups in a bucket"}
	c.AddCommand(backupListCommand(p), backupVerifyCommand(p))
	return c
}

// source is what flags say about the backups to read.
type source struct {
	options bucket.Options
	history string // empty: all
}

// listingFlags are the flags of a command that needs only the names of objects.
func (s *source) listingFlags(f *pflag.FlagSet) {
	f.StringVar(&s.history, "history", "", "the `id` of one history in the bucket")
	f.BoolVar(&s.options.MetadataCredentials, "metadata-credentials", false,
		"ask the cloud's metadata address for credentials, if there are no others")
}

// readingFlags are those of one that reads objects.
func (s *source) readingFlags(f *pflag.FlagSet) {
	s.listingFlags(f)
	f.StringArrayVar(&s.options.IdentityFiles, "identity", nil,
		"a `file` with the private age or SSH key for encrypted backups (-: stdin); repeatable")
}

// with opens a bucket, and gives use the histories that are asked for, the last written last.
func (s *source) with(url string, use func(*bucket.Bucket, []*archive.Catalog) error) error {
	b, err := bucket.Open(url, s.options)
	if err != nil {
		return err
	}
	defer b.Close() // it is only read
	all, err := archive.List(b)
	if err != nil {
		return fmt.Errorf("list %s: %w", b, err)
	}
	if s.history == "" {
		return use(b, all)
	}
	i := slices.IndexFunc(all, func(c *archive.Catalog) bool { return c.History == s.history })
	switch {
	case len(all) == 0:
		return errNoBackups(b)
	case i < 0:
		return fmt.Errorf("%s has no history %q. It has:%s", b, s.history, choices(all))
	}
	return use(b, all[i:i+1])
}

func errNoBackups(b *bucket.Bucket) error {
	return fmt.Errorf("%s has no backups: give the whole URL that the members have as --backup-to", b)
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
