package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/statemachine"
)

// hashKVCommand computes etcd's KV hash of a data directory or snapshot.
func hashKVCommand(p *printer) *cobra.Command {
	var walDir string
	var revision int64
	var dropLost bool
	c := &cobra.Command{
		Use:   "hashkv DIR|FILE",
		Short: "Print the KV history hash of a data directory or snapshot file",
		Long: `Print the KV history hash of a data directory, or of a detcd or etcd snapshot file.
It equals etcd's hash for the same history and compaction revision. The input is not modified.

In a data directory, only entries known to be committed are hashed. Corrupt values are listed on
stderr. The hash covers them as originally written, so it still matches the other members'.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			// Warnings go to stderr, as programs parse stdout.
			state, err := readState(args[0], walDir, dropLost, c.ErrOrStderr())
			if err != nil {
				return err
			}
			h := show.FileHash{HashRevision: revision}
			h.Hash, h.CompactRevision, err = state.HashKV(revision)
			if err != nil {
				// The text matches etcdutl's.
				return errors.New(strings.TrimPrefix(rpctypes.ErrorDesc(err), "etcdserver: "))
			}
			if revision <= 0 {
				h.HashRevision = state.Revision()
			}
			return p.print(show.FileHashKV(h))
		},
	}
	c.Flags().Int64Var(&revision, "rev", 0, "maximum revision to hash (default: latest revision)")
	c.Flags().StringVar(&walDir, "wal-dir", "", "the member's --wal-dir, if it has one")
	addDropFlag(c.Flags(), &dropLost)
	return c
}

// readState reads a snapshot file or a data directory, and writes any problems to warnings.
func readState(path, walDir string, dropLost bool, warnings io.Writer) (*statemachine.View, error) {
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
		return offlinedir.ReadBackup(path)
	}
	data, err := offlinedir.ReadDataDir(path, walDir, true)
	if err != nil {
		return nil, err
	}
	defer data.Close() // the hash needs no values
	if data.ShortWAL != nil {
		fmt.Fprintln(warnings, data.ShortWAL)
	}
	if data.Corrupt != nil {
		fmt.Fprintln(warnings, data.Corrupt)
	}
	if dropLost {
		if err := data.CheckComplete(true); err != nil {
			return nil, err
		}
		printDropped(warnings, &data.Dropped)
		return data.State, nil
	}
	loss, err := data.Loss()
	printLost(warnings, "LOST", &loss)
	return data.State, err
}
