package backups

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/inspect"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// HistoryQuery selects a key range, as in the API.
type HistoryQuery struct {
	Key, End string
	Values   bool
	// Since skips the objects before the last full backup that precedes it.
	Since time.Time
}

// History is the revision history of a key range in a backup, across compactions.
type History struct {
	// Events are in revision order. They begin with the versions that exist at First.
	Events []*mvccpb.Event
	// Authors maps revisions to their authors, where these are recorded.
	Authors map[int64]*inspectpb.Author
	// First is the oldest readable revision, or 0 without a compaction. Last is the newest.
	First, Last int64
	// Unverified is set if a replay has contradicted the leader's state hash. The events are kept,
	// as the earlier ones help to find a point to restore.
	Unverified error
}

// History replays a bucket's log, and collects the changes of a key range.
func (s *Source) History(url string, q HistoryQuery, stderr io.Writer) (*History, error) {
	outside, free, err := scratchValues()
	if err != nil {
		return nil, err
	}
	defer free()
	c := newCollector(q)
	wholeLog := offline.RecoveryTarget{Index: fromOldestBackup}
	err = s.WithSeries(url, wholeLog, stderr, func(b Bucket, series *archive.Catalog) error {
		c.stderr = b.Stderr
		uploaded, stop := WithProgress(b, series)
		defer stop()
		branch, err := uploaded.Replay(q.Since, outside, c)
		if err != nil {
			return err
		}
		if end := NewestPoint(branch); end.Revision > c.Last {
			fmt.Fprintf(b.Stderr, "Warning: the changes after revision %d are missing, up to %v.\n",
				c.Last, end)
		}
		return c.err
	})
	return &c.History, err
}

// History returns the changes of a key range that the state's last compaction has left.
func (s *State) History(q HistoryQuery) (*History, error) {
	c := newCollector(q)
	c.addBase(s.view)
	c.addEvents(s.view.Events)
	c.Last = s.view.Revision()
	return &c.History, c.err
}

// collector builds a History. It holds all changes up to Last.
type collector struct {
	History
	query  HistoryQuery
	span   mvcc.Span
	stderr io.Writer
	err    error
}

var _ offline.ReplayObserver = (*collector)(nil)

func newCollector(q HistoryQuery) *collector {
	c := &collector{query: q, span: mvcc.NewSpan([]byte(q.Key), []byte(q.End))}
	c.Authors = map[int64]*inspectpb.Author{}
	return c
}

// Loaded implements offline.ReplayObserver.
func (c *collector) Loaded(m *statemachine.Machine, at, missed archive.Point) {
	// The full backup's own revision history may cover the missing log.
	if missed.Index > 0 && m.CompactRevision() > c.Last {
		fmt.Fprintf(c.stderr, "Warning: changes between %v and %v are missing.\n", missed, at)
	}
	c.addBase(m.Publish())
}

// Applied implements offline.ReplayObserver.
func (c *collector) Applied(m *statemachine.Machine) {
	c.Last = max(c.Last, m.CompactRevision()) // a shadow compacts its initial copy
	c.addEvents(m.Changes)
	c.Last = max(c.Last, m.Revision())
}

// Mismatched implements offline.ReplayObserver.
func (c *collector) Mismatched(err *offline.ObjectError) {
	c.Unverified = cmp.Or(c.Unverified, fmt.Errorf("the changes shown may be wrong, at the latest "+
		"from this object on: %w. Check the bucket with `detcdutl backup verify`", err))
}

// addBase adds the versions after Last that exist at a view's oldest readable revision.
func (c *collector) addBase(v *statemachine.View) {
	compacted := v.ReadableFrom()
	if compacted <= c.Last {
		return
	}
	keys, err := v.Range(&pb.RangeRequest{Key: []byte(c.query.Key), RangeEnd: []byte(c.query.End),
		Revision: compacted, MinModRevision: c.Last + 1, KeysOnly: true})
	known := len(c.Events)
	for i := 0; err == nil && i < keys.Len(); i++ {
		var found []inspect.HistoryEntry
		found, _, err = v.KeyHistory(inspect.HistoryQuery{Key: keys.KeyValue(i).Key,
			Before: compacted + 1, Limit: 1, KeysOnly: !c.query.Values})
		if err == nil {
			c.add(mvccpb.Event_PUT, found[0].KeyValue, found[0].Author)
		}
	}
	slices.SortStableFunc(c.Events[known:], func(a, b *mvccpb.Event) int {
		return cmp.Compare(a.Kv.ModRevision, b.Kv.ModRevision)
	})
	if c.Last == 0 {
		c.First = compacted
	}
	c.Last = compacted
	c.err = cmp.Or(c.err, err)
}

// addEvents adds the changes after Last.
func (c *collector) addEvents(from func(revision int64) (mvcc.EventIterator, error)) {
	events, err := from(c.Last + 1)
	for err == nil {
		e, found := events.Next()
		if !found {
			return
		}
		if !c.span.Contains(e.Key()) {
			continue
		}
		kind := mvccpb.Event_PUT
		if e.Deleted() {
			kind = mvccpb.Event_DELETE
		}
		err = e.Load(false)
		if err == nil {
			c.add(kind, e.KeyValue(), e.Author())
		}
	}
	c.err = cmp.Or(c.err, err)
}

// add copies a version, as a compaction frees its bytes.
func (c *collector) add(kind mvccpb.Event_EventType, kv *mvccpb.KeyValue, by *store.Author) {
	if !c.query.Values {
		kv.Value = nil
	}
	c.Events = append(c.Events, &mvccpb.Event{Type: kind, Kv: proto.CloneOf(kv)})
	if by != nil {
		c.Authors[kv.ModRevision] = &inspectpb.Author{User: by.User, Address: by.Address,
			UnixMs: by.UnixMs}
	}
}
