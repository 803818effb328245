package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
	_ "time/tzdata" // the container image has no zone files

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/node/inspectpb"
)

// parseTargetTime parses --to-time. It truncates to seconds, the resolution of recorded write
// times.
func parseTargetTime(text string, now time.Time) (time.Time, error) {
	target, err := parse.Time(text, now)
	switch {
	case err != nil:
		return target, badArgs("--to-time %q: %v", text, err)
	case target.Unix() <= 0:
		return target, badArgs("--to-time %q: expected %s", text, parse.TimeForms)
	case target.After(now):
		return target, badArgs("--to-time %q is in the future: it is %s now", text, formatTime(now))
	}
	return target.Truncate(time.Second), nil
}

// formatTime formats a time as blame does.
func formatTime(t time.Time) string { return t.Local().Format(time.RFC3339) }

// revisionAt returns the first revision at which the keys had exactly the writes from before
// target. It fails if the recorded times do not prove that. A later revision might suit these keys,
// but lie after target, when their namespace may be terminating.
func (r *restorer) revisionAt(target time.Time) (int64, error) {
	history, err := r.keys.history(false)
	if err != nil {
		return 0, err
	}
	events := slices.DeleteFunc(history.Events, func(e *mvccpb.Event) bool {
		return !r.pattern.Fits(e.Kv.Key)
	})
	times := &writeTimes{keys: &r.keys, cache: map[int64]time.Time{}}
	count, err := countWritesBefore(target, events, times.lookup)
	if err != nil {
		return 0, err
	}
	last := int64(1) // the revision of an empty store
	if count > 0 {
		last = events[count-1].Kv.ModRevision
	}
	compacted := history.CompactRevision
	if last >= compacted {
		return last, nil
	}
	// A key deleted between target and the compacted revision has left no trace, so that revision
	// must itself be older than target.
	if count == len(events) || events[count].Kv.ModRevision > compacted {
		written, err := times.lookupCompacted(compacted, history.Header.Revision)
		if err != nil {
			return 0, fmt.Errorf("cannot determine whether the compaction at revision %d removed %s "+
				"(%v): use --to-revision", compacted, formatTime(target), err)
		}
		if written.Before(target) {
			return compacted, nil
		}
	}
	return 0, r.tooOldError(formatTime(target))
}

// maxClockSkew is the assumed limit on the difference between members' clocks.
const maxClockSkew = time.Minute

// countWritesBefore returns how many leading events were written before target. timeOf returns the
// zero time for a write without a timestamp. Timestamps come from the member that received the
// write, so they may be out of revision order. That is an error if it affects the result.
func countWritesBefore(target time.Time, events []*mvccpb.Event,
	timeOf func(*mvccpb.KeyValue) (time.Time, error)) (count int, err error) {
	for i, e := range slices.Backward(events) {
		written, err := timeOf(e.Kv)
		switch {
		case err != nil:
			return 0, err
		case written.IsZero() && count == 0:
			return 0, fmt.Errorf("revision %d of %q has no timestamp, so it may be from before or "+
				"after %s: use --to-revision", e.Kv.ModRevision, e.Kv.Key, formatTime(target))
		case written.Before(target.Add(-maxClockSkew)):
			return max(count, i+1), nil
		case written.Before(target):
			count = max(count, i+1)
		case count > 0:
			return 0, fmt.Errorf("no revision corresponds to %s because of clock skew: revision %d "+
				"was written before that time, but the earlier revision %d was not: use --to-revision",
				formatTime(target), events[count-1].Kv.ModRevision, e.Kv.ModRevision)
		}
	}
	return count, nil
}

// writeTimes fetches and caches the timestamps of revisions.
type writeTimes struct {
	keys  *keyScan
	cache map[int64]time.Time // by revision
}

// historyPageSize is the number of versions per History request.
const historyPageSize = 1000

// lookup returns when a version or deletion was written, or the zero time if that was not recorded.
func (w *writeTimes) lookup(kv *mvccpb.KeyValue) (time.Time, error) {
	if written, known := w.cache[kv.ModRevision]; known {
		return written, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), w.keys.timeout)
	defer cancel()
	req := &inspectpb.HistoryRequest{
		Key: kv.Key, Before: kv.ModRevision + 1, Limit: historyPageSize, WithoutValues: true,
	}
	history, err := inspectpb.NewInspectClient(w.keys.client.ActiveConnection()).History(ctx, req)
	if err != nil && isUnknownMethod(err) {
		return time.Time{}, errors.New("this server does not record write timestamps: use " +
			"--to-revision")
	} else if err != nil {
		return time.Time{}, rpctypes.Error(err)
	}
	for _, v := range history.Versions {
		w.cache[v.ModRevision] = time.Time{}
		if v.Author != nil {
			w.cache[v.ModRevision] = time.UnixMilli(v.Author.UnixMs)
		}
	}
	if written, known := w.cache[kv.ModRevision]; known {
		return written, nil
	}
	return time.Time{}, errors.New("the history was compacted during the read: retry the command")
}

// lookupCompacted returns when the compacted revision was written, whichever key it changed. A
// deletion there has left no trace, so the next revision's time serves as an upper bound.
func (w *writeTimes) lookupCompacted(compacted, newest int64) (time.Time, error) {
	all := *w.keys
	all.key = "\x00"
	all.end = "\x00"
	found, err := all.get(all.key, clientv3.WithRev(compacted), clientv3.WithMinModRev(compacted),
		clientv3.WithKeysOnly(), clientv3.WithLimit(1))
	if err != nil {
		return time.Time{}, err
	}
	kvs := found.Kvs
	if len(kvs) == 0 {
		next := func(e *mvccpb.Event) { kvs = append(kvs, e.Kv) }
		if err := all.watchEvents(compacted+1, min(compacted+1, newest), next); err != nil {
			return time.Time{}, err
		}
	}
	var written time.Time
	if len(kvs) > 0 {
		written, err = w.lookup(kvs[0])
	}
	if err == nil && written.IsZero() {
		err = errors.New("that revision has no timestamp")
	}
	return written, err
}
