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
	"github.com/detcd/detcd/netio/atrest"
	"github.com/detcd/detcd/statemachine"
)

// hashKVCommand hashes what a data directory holds, with etcd's formula.
func hashKVCommand(p *printing) *cobra.Command {
	var walDir string
	var revision int64
	var drop bool
	c := &cobra.Command{
		Use:   "hashkv DIR|FILE",
		Short: "Show the hash of the keys and their history in a data directory or a backup",
		Long: `Show the hash of the keys and their history in a data directory, or in a backup that detcd or etcd has sent. It is equal to that of stock etcd with the same history and the same compacted revision.

Of a data directory, entries count of which it is certain that they are committed. Nothing is changed, neither in a directory nor in a file.

Values that are damaged are named. The hash is that of what was stored, so it still equals the other members'.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			state, err := stateIn(args[0], walDir, drop, c.ErrOrStderr()) // the answer is for programs
			if err != nil {
				return err
			}
			h := show.FileHash{HashRevision: revision}
			if h.Hash, h.CompactRevision, err = state.HashKV(revision); err != nil {
				return errors.New(strings.TrimPrefix(rpctypes.ErrorDesc(err), "etcdserver: ")) // as etcdutl says it
			}
			if revision <= 0 {
				h.HashRevision = state.Revision()
			}
			return p.print(show.FileHashKV(h))
		},
	}
	c.Flags().Int64Var(&revision, "rev", 0, "maximum revision to hash (default: latest revision)")
	c.Flags().StringVar(&walDir, "wal-dir", "", "the member's directory for the write-ahead log, if that is apart")
	dropFlag(c.Flags(), &drop)
	return c
}

// stateIn reads a backup or a data directory, and writes to doubts what speaks against its state.
func stateIn(path, walDir string, drop bool, doubts io.Writer) (*statemachine.View, error) {
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
		return atrest.ReadBackup(path)
	}
	data, err := atrest.ReadDataDir(path, walDir, true)
	if err != nil {
		return nil, err
	}
	defer data.Close() // the hash needs no values
	if data.Early != nil {
		fmt.Fprintln(doubts, data.Early)
	}
	if data.Corrupt != nil {
		fmt.Fprintln(doubts, data.Corrupt)
	}
	if drop {
		if err := data.Whole(true); err != nil {
			return nil, err
		}
		tellDropped(doubts, &data.Dropped)
		return data.State, nil
	}
	loss, err := data.Loss()
	tellLost(doubts, "LOST", &loss)
	return data.State, err
}
