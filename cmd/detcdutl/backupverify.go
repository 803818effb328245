package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/cmd/internal/backups"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/offline"
)

// backupVerifyCommand reads and replays all backups in a bucket.
func backupVerifyCommand(p *printer) *cobra.Command {
	var src backups.Source
	c := &cobra.Command{
		Use:   "verify URL",
		Short: "Read all backups in a bucket, replay them, and compare the hashes",
		Long: `Read all backups in a bucket, or one --series. The log is replayed from each full backup to
the next, and the state hash is compared with the leader's after each object. Nothing is changed.

This needs about as much memory as a member. Large values go to temporary files in $TMPDIR.

The exit code is 1 if an object is corrupt, if one is missing that the latest state needs, or if
the bucket can't be read. A gap followed by a full backup is shown, but is not an error.
Output formats: simple, json.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			// Reject an unsupported output format before the work, which may take hours.
			if err := (&printer{io.Discard, p.format}).print(show.Custom("", nil)); err != nil {
				return err
			}
			return src.WithCatalogs(args[0], 0, c.ErrOrStderr(), func(b backups.Bucket, catalogs []*archive.Catalog) error {
				if len(catalogs) == 0 {
					return backups.NoneError(b)
				}
				var results []verifyResult
				for _, series := range catalogs {
					uploaded, stop := backups.WithProgress(b, series)
					replayed, err := offlinedir.VerifyContinuous(uploaded)
					stop()
					warnIfOverdue(b.Stderr, series)
					results = append(results, newVerifyResult(series, replayed, err))
				}
				newest := backups.NewestPoint(catalogs[len(catalogs)-1])
				return printVerifyResults(p, b, results, newest.Time())
			})
		},
	}
	src.AddReadFlags(c.Flags())
	addDrill(c, &src, p)
	return c
}

// warnIfOverdue warns if the log has continued for hours after the daily full backup was due.
func warnIfOverdue(stderr io.Writer, c *archive.Catalog) {
	const interval, grace = 24 * time.Hour, 2 * time.Hour
	if len(c.FullBackups) == 0 {
		return
	}
	base := c.FullBackups[len(c.FullBackups)-1]
	segments := c.Chain(base.Index)
	due := slices.IndexFunc(segments, func(o archive.Object) bool {
		return o.Time().Sub(base.Time()) > interval
	})
	if due >= 0 && c.End().Time().Sub(segments[due].Time()) > grace {
		fmt.Fprintf(stderr, "Warning: series %s has had no full backup since %v. "+
			"The leader's server log says why.\n", c.History, base.Point)
	}
}

// repairAdvice works because a new leader compares the bucket with the cluster's uploads, and takes
// a full backup if they differ.
const repairAdvice = "If the cluster is running, move any corrupt objects out of the bucket, then " +
	"restart the leader. It makes the latest state restorable again. " +
	"See docs/backup-restore.md#verify-backups"

// verifyResult is the result for one backup series. Its restorable intervals exclude the corrupt
// objects, which are in Bad.
type verifyResult struct {
	seriesListing
	Hashes int         `json:"hashes"`
	Bad    []badObject `json:"bad"`
	// Unread is the reason for an incomplete read, such as a missing key. Other series may have
	// other keys, so they are still read.
	Unread string `json:"unread,omitempty"`
}

type badObject struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

func newVerifyResult(c *archive.Catalog, replayed offline.Replayed, readErr error) verifyResult {
	v := verifyResult{seriesListing: listingOf(cmp.Or(replayed.Catalog, c), replayed.Intervals),
		Hashes: replayed.Hashes, Bad: []badObject{}}
	for _, bad := range replayed.Bad {
		v.Bad = append(v.Bad, badObject{bad.Object.Name(), bad.Err.Error()})
	}
	if readErr != nil {
		v.Unread = readErr.Error()
	}
	if bad, ok := errors.AsType[*offline.ObjectError](readErr); ok && bad.Unreadable() {
		v.Unread += ". It is unreadable now, and may be intact. If the storage server has lost " +
			"it, treat it as corrupt. Later objects were not checked"
	}
	return v
}

// problems returns a line for each problem.
func (v *verifyResult) problems() (lines []string) {
	for _, bad := range v.Bad {
		lines = append(lines, "BAD: "+bad.Name+": "+bad.Reason)
	}
	if v.Beyond != nil && len(v.Bad) == 0 {
		lines = append(lines, "MISSING: "+v.Beyond.Missing)
	}
	if v.Unread != "" {
		lines = append(lines, "NOT READ: "+v.Unread)
	}
	return lines
}

// printVerifyResults prints the restorable intervals, and returns the problems as an error.
func printVerifyResults(p *printer, b backups.Bucket, results []verifyResult,
	newest time.Time) error {
	var text strings.Builder
	var problems []string
	for _, v := range results {
		v.write(&text)
		fmt.Fprintf(&text, "  replay   %s passed\n", pluralize(v.Hashes, "hash check"))
		problems = append(problems, v.problems()...)
	}
	if slices.ContainsFunc(results, func(v verifyResult) bool { return len(v.Bad) > 0 || v.Beyond != nil }) {
		problems = append(problems, repairAdvice)
	}
	if len(problems) == 0 {
		fmt.Fprintf(&text, "The newest restore point is %v old. It was not compared with any cluster.\n",
			max(time.Since(newest), 0).Round(time.Second))
		text.WriteString("All objects are in order.\n")
	}
	err := p.print(show.Custom(text.String(),
		map[string]any{"ok": len(problems) == 0, "histories": results}))
	if err == nil && len(problems) > 0 {
		err = fmt.Errorf("the backups in %s failed verification:\n%s",
			b, strings.Join(problems, "\n"))
	}
	return err
}
