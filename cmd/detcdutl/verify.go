package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/node/offline"
)

// verifyCommand checks a whole data directory.
func verifyCommand(p *printer) *cobra.Command {
	var dataDir, walDir string
	c := &cobra.Command{
		Use:   "verify --data-dir DIR",
		Short: "Check a data directory for corruption",
		Long: `Verify all checksums in a data directory, and replay the WAL to check consistency.
This needs as much memory as the member. The directory is not modified.

The exit code is 0 if the data is intact, 2 if it is corrupt, and 1 if the check could not run.
Output formats: simple, json.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			v, err := offlinedir.Verify(dataDir, walDir)
			if err != nil {
				return err
			}
			if err := p.print(show.Custom(formatVerified(dataDir, v),
				verifiedJSON(v))); err != nil {
				return err
			}
			if n := len(v.Damages); n > 0 {
				return exitCodeError{exitDamaged, fmt.Errorf("%s is damaged in %d places", dataDir, n)}
			}
			return nil
		},
	}
	addDataDirFlag(c, &dataDir)
	c.Flags().StringVar(&walDir, "wal-dir", "", "the member's --wal-dir, if it has one")
	return c
}

func formatVerified(dataDir string, v *offline.Verified) string {
	var b strings.Builder
	if id := v.Identity; id.Member != 0 {
		fmt.Fprintf(&b, "Member %x of cluster %x\n", id.Member, id.Cluster)
	}
	if v.History != nil {
		fmt.Fprintf(&b, "History: %x\n", *v.History)
	} else if v.Log != nil {
		b.WriteString("History: not recorded\n")
	}
	if l := v.Log; l != nil {
		fmt.Fprintf(&b, "Log: ends with entry %d of term %d; segments: %d, "+
			"plus %d kept for lagging members\n",
			l.LastIndex, l.LastTerm, len(l.Segments), len(l.History))
		if l.TornBytes > 0 {
			fmt.Fprintf(&b, "     The WAL ends with a torn write of %d bytes. It was never "+
				"acknowledged, and is discarded at startup\n", l.TornBytes)
		}
	}
	for _, s := range v.Snapshots {
		fmt.Fprintf(&b, "Snapshot: %s, of entry %d, %d bytes\n", s.Name, s.Index, s.Bytes)
	}
	if s := v.State; s != nil {
		fmt.Fprintf(&b, "State: revision %d, %d keys, %d members\n", s.Revision, s.State.Keys(), len(s.Members))
	}
	for _, d := range v.Damages {
		fmt.Fprintf(&b, "DAMAGED: %s at offset %d: %s\n", d.File, d.Offset, d.Reason)
		if d.NonFatal {
			b.WriteString("         The member does not need it to start\n")
		}
	}
	printLost(&b, "LOST", &v.Loss)
	if v.Advice != "" {
		fmt.Fprintf(&b, "%s.\n", v.Advice)
	}
	if len(v.Damages) == 0 {
		fmt.Fprintf(&b, "%s is in order.\n", dataDir)
	}
	return b.String()
}

// verifiedJSON returns the value for JSON output.
func verifiedJSON(v *offline.Verified) any {
	type snapshot struct {
		File  string `json:"file"`
		Index uint64 `json:"index"`
		Term  uint64 `json:"term"`
		Bytes int64  `json:"bytes"`
	}
	type lostValue struct {
		Key      []byte `json:"key"`
		Revision int64  `json:"revision"`
		Present  bool   `json:"present"`
	}
	out := struct {
		OK        bool             `json:"ok"`
		Member    uint64           `json:"member"`
		Cluster   uint64           `json:"cluster"`
		History   *uint64          `json:"history,omitempty"`
		LastIndex uint64           `json:"lastIndex"`
		LastTerm  uint64           `json:"lastTerm"`
		Revision  int64            `json:"revision"`
		Keys      int              `json:"keys"`
		TornBytes int64            `json:"tornBytes"`
		Snapshots []snapshot       `json:"snapshots"`
		Damages   []offline.Damage `json:"damages"`
		Lost      []lostValue      `json:"lost,omitempty"`
	}{OK: len(v.Damages) == 0, Member: v.Identity.Member, Cluster: v.Identity.Cluster, Snapshots: []snapshot{}, Damages: append([]offline.Damage{}, v.Damages...)}
	out.History = v.History
	if l := v.Log; l != nil {
		out.LastIndex = l.LastIndex
		out.LastTerm = l.LastTerm
		out.TornBytes = l.TornBytes
	}
	for _, s := range v.Snapshots {
		out.Snapshots = append(out.Snapshots, snapshot{s.Name, s.Index, s.Term, s.Bytes})
	}
	for _, l := range v.Loss.Values {
		out.Lost = append(out.Lost, lostValue{l.Key, l.Revision.Main, l.Present})
	}
	if s := v.State; s != nil {
		out.Revision, out.Keys = s.Revision, s.State.Keys()
	}
	return out
}
