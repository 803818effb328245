package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/node/inspectpb"
)

const historyHelp = `List the changes to a key or range, oldest first, including deleted keys.

Each line has the revision, PUT or DELETE, and the key. On a terminal it also has the time and
author, if the server is detcd. Compaction discards earlier changes, but keeps each key's last value.

` + historyFromHelp + `

See also: blame, restore.`

type historyFlags struct {
	rangeFlags      request.RangeFlags
	values, deleted bool
	view            viewFlags
	backup          historyFromFlags
}

func (a *app) historyCommand() *cobra.Command {
	var f historyFlags
	c := &cobra.Command{
		Use:   "history [options] <key> [range_end]",
		Short: "List the changes to a key or range, including deletions",
		Long:  historyHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := newKeyScan(args, &f.rangeFlags)
			if err != nil {
				return err
			}
			if err := f.backup.check(cmd); err != nil {
				return err
			}
			f.values = f.values || f.view.decodeRequested()
			if f.backup.from != "" {
				return a.historyFromBackup(cmd, keys, f)
			}
			return a.history(cmd, keys, f)
		},
	}
	fs := c.Flags()
	f.rangeFlags.Register(fs)
	f.view.register(fs)
	f.backup.register(c)
	fs.BoolVar(&f.values, "values", false, "also show the values")
	fs.BoolVar(&f.deleted, "deleted", false, "show only keys that are currently deleted")
	return c
}

func (a *app) history(cmd *cobra.Command, keys keyScan, f historyFlags) error {
	if err := a.setup(cmd, false); err != nil {
		return err
	}
	client, err := a.client()
	if err != nil {
		return err
	}
	defer client.Close()
	keys.client = client
	keys.timeout = a.global.commandTimeout
	progress := a.startProgress(func() string { return "reading the history" })
	history, err := keys.history(f.values)
	progress.stop()
	if err != nil {
		return orFailure(err, exitError)
	}
	found := len(history.Events) > 0
	if f.deleted {
		history.Events = filterDeleted(history.Events)
	}
	var authors show.Authors
	if a.showsAuthors() {
		authors, err = a.fetchAuthors(keys, history.Events)
		if err != nil && !isUnknownMethod(err) { // etcd records no authors
			fmt.Fprintln(a.stderr, "Warning: failed to get times and authors:", show.EscapeLines(err.Error()))
		}
	}
	if err := a.print(show.HistoryWithAuthors(history, authors, f.values, a.view(f.view))); err != nil {
		return err
	}
	if !found {
		fmt.Fprint(a.stderr, a.emptyHistoryHint(keys, history.CompactRevision))
	} else if len(history.Events) == 0 && a.terminal {
		fmt.Fprintln(a.stderr, "None of these keys is currently deleted. Omit --deleted to see "+
			"them.")
	}
	return nil
}

func (a *app) historyFromBackup(cmd *cobra.Command, keys keyScan, f historyFlags) error {
	return a.printBackupHistory(cmd, &f.backup, keys, f.values,
		func(history *pb.WatchResponse, authors show.Authors) error {
			if f.deleted {
				history.Events = filterDeleted(history.Events)
			}
			if !a.showsAuthors() {
				authors = nil
			}
			return a.print(show.HistoryWithAuthors(history, authors, f.values, a.view(f.view)))
		})
}

// showsAuthors reports whether history prints times and authors, which scripts do not expect.
func (a *app) showsAuthors() bool {
	return a.terminal && (a.printer.Simple() || a.printer.Format() == "table")
}

// emptyHistoryHint explains why keys have no history, on a terminal only. compacted is the revision
// of the last compaction.
func (a *app) emptyHistoryHint(keys keyScan, compacted int64) string {
	if !a.terminal {
		return ""
	}
	if keys.end == "" {
		prefixed := keys
		prefixed.end = clientv3.GetPrefixRangeEnd(keys.key)
		// An error is ignored, as the user may lack permission for the prefix.
		if r, err := prefixed.countKeys(); err == nil && r.Count > 0 {
			return fmt.Sprintf("Nothing found: there is no key %q, but other keys have this prefix. "+
				"Try `%s history --prefix`.\n", keys.key, a.name)
		}
	}
	reason := "no such key was ever written"
	if compacted > 0 {
		reason += fmt.Sprintf(", or it was deleted before the compaction at revision %d", compacted)
	}
	return fmt.Sprintf("Nothing found: %s. `%s find '*PART*'` searches by substring.\n",
		reason, a.name)
}

// filterDeleted keeps only the events of keys whose last event is a deletion.
func filterDeleted(events []*mvccpb.Event) []*mvccpb.Event {
	last := map[string]mvccpb.Event_EventType{}
	for _, e := range events {
		last[string(e.GetKv().GetKey())] = e.GetType()
	}
	return slices.DeleteFunc(events, func(e *mvccpb.Event) bool { return last[string(e.GetKv().GetKey())] != mvccpb.Event_DELETE })
}

// compactedError reports that the requested revision is compacted.
type compactedError struct{ revision int64 }

func (compactedError) Error() string { return rpctypes.ErrCompacted.Error() }

// history returns all retained events of the keys, up to the current revision. A watch supplies
// those after the compacted revision, and a range request the state at it.
func (s *keyScan) history(withValues bool) (*pb.WatchResponse, error) {
	current, err := s.countKeys()
	if err != nil {
		return nil, err
	}
	history := &pb.WatchResponse{Header: current.Header}
	var options []clientv3.OpOption
	if !withValues {
		options = append(options, clientv3.WithKeysOnly())
	}
	for from := int64(1); ; {
		err := s.watchEvents(from, current.Header.Revision, func(e *mvccpb.Event) {
			if !withValues {
				e.Kv.Value = nil
			}
			history.Events = append(history.Events, e)
		})
		var compacted compactedError
		if !errors.As(err, &compacted) {
			return history, err
		}
		history.CompactRevision = compacted.revision
		history.Events = nil
		from = compacted.revision + 1
		for kv, err := range s.keysAt(compacted.revision, options...) {
			if errors.Is(err, rpctypes.ErrCompacted) { // compacted again meanwhile
				from = 1
				break
			}
			if err != nil {
				return nil, err
			}
			history.Events = append(history.Events, &mvccpb.Event{Type: mvccpb.Event_PUT, Kv: kv})
		}
		slices.SortStableFunc(history.Events, func(a, b *mvccpb.Event) int {
			return cmp.Compare(a.GetKv().GetModRevision(), b.GetKv().GetModRevision())
		})
	}
}

const progressRequestInterval = 100 * time.Millisecond

// watchEvents calls handle for each event in the revisions [from, to]. It returns a compactedError
// if some are compacted.
func (s *keyScan) watchEvents(from, to int64, handle func(*mvccpb.Event)) error {
	if from > to {
		return nil
	}
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(context.Background()))
	defer cancel()
	ctx = metadata.AppendToOutgoingContext(ctx, inspectpb.MetadataCrossGaps, "true")
	options := []clientv3.OpOption{clientv3.WithRev(from)}
	if s.end != "" {
		options = append(options, clientv3.WithRange(s.end))
	}
	responses := s.client.Watch(ctx, s.key, options...)
	ticker := time.NewTicker(progressRequestInterval)
	defer ticker.Stop()
	idle := time.NewTimer(s.timeout)
	defer idle.Stop()
	for {
		select {
		case r, open := <-responses:
			switch {
			case !open:
				return errors.New("the watch was closed")
			case r.CompactRevision != 0:
				return compactedError{r.CompactRevision}
			case r.Err() != nil:
				return r.Err()
			case r.IsProgressNotify() && r.Header.Revision >= to:
				return nil
			}
			for _, e := range r.Events {
				if e.Kv.ModRevision > to {
					return nil
				}
				handle((*mvccpb.Event)(e))
			}
			idle.Reset(s.timeout)
		case <-ticker.C:
			if err := s.client.RequestProgress(ctx); err != nil {
				return err
			}
		case <-idle.C:
			return context.DeadlineExceeded
		}
	}
}
