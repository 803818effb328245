package requestlog

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/watch"
)

// watches follows the watches of one stream by its messages.
type watches struct {
	// requested await their responses, which come in the same order.
	requested []*watchRecord
	running   map[int64]*watchRecord
}

type watchRecord struct {
	record
	start time.Time
}

func (c *Call) requestWatch(r *pb.WatchCreateRequest, bytes int64) {
	if c.watches == nil {
		c.watches = &watches{running: map[int64]*watchRecord{}}
	}
	w := &watchRecord{record{request: describe(r, c.log.prefix), requestBytes: bytes}, time.Now()}
	c.watches.requested = append(c.watches.requested, w)
}

// SentWatch records the responses that one serve.Transport.SendWatchResponses took, and their
// encoded size.
func (c *Call) SentWatch(responses []watch.Response, bytes int64) {
	if c.watches == nil {
		return
	}
	for i := range responses {
		r := &responses[i]
		if r.Created {
			c.createWatch(r)
			continue
		}
		w := c.watches.running[r.WatchID]
		if w == nil {
			continue
		}
		w.revision = max(w.revision, r.Revision)
		w.responseBytes += int64(r.EventBytes())
		if r.Large != nil { // it is sent alone
			w.responseBytes += bytes
		}
		if r.Canceled {
			delete(c.watches.running, r.WatchID)
			c.writeWatch(w, "ended", cancelResult(r))
		}
	}
}

func (c *Call) createWatch(r *watch.Response) {
	all := c.watches
	w := all.requested[0]
	all.requested[0] = nil
	all.requested = all.requested[1:]
	w.revision = r.Revision
	switch {
	case r.Canceled:
		c.writeWatch(w, "refused", cancelResult(r))
	case !w.outsidePrefix:
		w.fields = w.fields.int("watch-id", r.WatchID)
		all.running[r.WatchID] = w
		c.writeWatch(w, "created", result{})
	}
}

func (c *Call) endWatches(res result) {
	for _, w := range c.watches.running {
		c.writeWatch(w, "ended", res)
	}
	for _, w := range c.watches.requested {
		c.writeWatch(w, "refused", res)
	}
	c.watches = nil
}

func (c *Call) writeWatch(w *watchRecord, event string, res result) {
	r := w.record
	r.fields = r.fields.text("watch", event)
	c.write(&r, w.start, res)
}
