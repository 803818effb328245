package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/netio/atrest"
	"github.com/detcd/detcd/netio/bucket"
	"github.com/detcd/detcd/node/archive"
	"github.com/detcd/detcd/node/offline"
)

// backupVerifyCommand reads all that a bucket has.
func backupVerifyCommand(p *printing) *cobra.Command {
	var from source
	c := &cobra.Command{
		Use:   "verify URL",
		Short: "Read all backups in a bucket, replay them, and compare the hashes",
		Long: `Read all backups in a bucket, or one --history. The log is replayed from each base to the
next, and the state is compared with the leader's after each object. Nothing is changed.

This needs about as much memory as a member. Large values go to a temporary file, in $TMPDIR.

The exit code is 1 if an object is bad, if one is missing that the newest moment needs, or if the
bucket can't be read. A gap that a base follows is shown, and is no error. The formats are simple
and json.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			// A format that can't be printed is refused before the work, which may take hours.
			if err := (&printing{io.Discard, p.format}).print(show.Told("", nil)); err != nil {
				return err
			}
			return from.with(args[0], func(b *bucket.Bucket, all []*archive.Catalog) error {
				if len(all) == 0 {
					return errNoBackups(b)
				}
				var verdicts []verdict
				for _, history := range all {
					replayed, err := atrest.VerifyShipped(watched(b, history, c.ErrOrStderr()))
					verdicts = append(verdicts, verdictOn(history, replayed, err))
				}
				return tellVerdicts(p, b, verdicts)
			})
		},
	}
	from.readingFlags(c.Flags())
	return c
}

// verdict is what came of reading a history. Its spans are those that are left without Bad.
type verdict struct {
	listing
	Hashes int         `json:"hashes"`
	Bad    []badObject `json:"bad"`
	// Unread says why not all was read, such as that a key is missing. Other histories may have
	// other keys, so they are read all the same.
	Unread string `json:"unread,omitempty"`
}

type badObject struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

func verdictOn(c *archive.Catalog, replayed offline.Replayed, unread error) verdict {
	v := verdict{listing: listingOf(c, replayed.Spans), Hashes: replayed.Hashes, Bad: []badObject{}}
	for _, bad := range replayed.Bad {
		v.Bad = append(v.Bad, badObject{bad.Object.Name(), bad.Err.Error()})
	}
	if unread != nil {
		v.Unread = unread.Error()
	}
	return v
}

// faults has a line for each thing that is wrong.
func (v *verdict) faults() (lines []string) {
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

// tellVerdicts prints what can be restored. What is wrong is its error.
func tellVerdicts(p *printing, b *bucket.Bucket, verdicts []verdict) error {
	var text strings.Builder
	var faults []string
	for _, v := range verdicts {
		v.write(&text)
		fmt.Fprintf(&text, "  replay   had the leader's hash at %s\n", count(v.Hashes, "point"))
		faults = append(faults, v.faults()...)
	}
	if len(faults) == 0 {
		text.WriteString("All objects are in order.\n")
	}
	err := p.print(show.Told(text.String(),
		map[string]any{"ok": len(faults) == 0, "histories": verdicts}))
	if err == nil && len(faults) > 0 {
		err = fmt.Errorf("the backups in %s are not in order:\n%s", b, strings.Join(faults, "\n"))
	}
	return err
}
