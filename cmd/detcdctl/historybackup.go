package main

import (
	"cmp"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/cmd/internal/backups"
	"github.com/detcd/detcd/cmd/internal/parse"
)

const historyFromHelp = `--from reads a backup instead of the cluster. A bucket has every change within its retention,
despite compactions. Its whole log is replayed, unless you pass --since.`

// historyFromFlags are the flags with which history and blame read a backup.
type historyFromFlags struct {
	fromFlags
	since string
}

func (f *historyFromFlags) register(c *cobra.Command) {
	f.fromFlags.register(c, func(ofBucket, _ *pflag.FlagSet) {
		ofBucket.StringVar(&f.since, "since", "",
			"start at the last full backup before this `time`: "+parse.TimeForms)
	})
}

// printBackupHistory calls print with what keyScan.history and fetchAuthors would return, but from
// a backup. It needs no cluster.
func (a *app) printBackupHistory(cmd *cobra.Command, f *historyFromFlags, keys keyScan,
	withValues bool, print func(*pb.WatchResponse, show.Authors) error) (err error) {
	q := backups.HistoryQuery{Key: keys.key, End: keys.end, Values: withValues}
	if f.since != "" {
		q.Since, err = parse.Time(f.since, time.Now())
		if err != nil {
			return badArgs("--since %q: %v", f.since, err)
		}
	}
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	h, err := a.readHistory(&f.fromFlags, q)
	if err != nil {
		return orFailure(err, exitError)
	}
	if len(h.Events) == 0 && a.terminal {
		fmt.Fprintf(a.stderr, "Nothing found: the backup has no such key from revision %d to %d.\n",
			max(h.First, 1), h.Last)
	}
	err = print(&pb.WatchResponse{Header: &pb.ResponseHeader{Revision: h.Last},
		CompactRevision: h.First, Events: h.Events}, h.Authors)
	return cmp.Or(err, orFailure(h.Unverified, exitError))
}

func (a *app) readHistory(f *fromFlags, q backups.HistoryQuery) (*backups.History, error) {
	if f.bucket != "" {
		return f.source.History(f.bucket, q, a.stderr)
	}
	state, err := a.loadFile(f)
	if err != nil {
		return nil, err
	}
	defer state.Close()
	return state.History(q)
}
