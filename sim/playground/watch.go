package playground

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/playground/recording"
)

// Watch is one watch, on a stream of its own.
type Watch struct {
	stage   *Session
	watcher *client.Watcher
	client  string
	id      recording.ID
}

// Watch opens a watch. onResponse gets each response, and finally nil if the member exits. The
// error is ErrRefused if the member accepts no watches now.
func (s *Session) Watch(
	name, member string, r *pb.WatchCreateRequest, onResponse func(*pb.WatchResponse),
) (*Watch, error) {
	conn, err := s.connect(name, member)
	if err != nil {
		return nil, err
	}
	if processState(conn.At) != "up" || !client.Serves(conn.At) {
		return nil, ErrRefused
	}
	w := &Watch{stage: s, client: name, watcher: &client.Watcher{Connection: conn, Packs: conn.Rand}}
	w.id = s.recorder.recordCause(recording.Event{Kind: recording.Watch, Who: name, To: member,
		Text: keysText(r.GetKey(), r.GetRangeEnd())})
	w.watcher.Heard = func(resp *pb.WatchResponse) {
		if all := resp.GetEvents(); len(all) > 0 {
			s.recorder.record(recording.Event{Kind: recording.WatchEvent, Who: name, Of: w.id, Text: callText(all[len(all)-1])})
		}
		s.checker.unchecked++
		onResponse(resp)
	}
	w.watcher.Stream = client.NewWatchStream(w.watcher)
	w.watcher.Create(r, nil)
	w.monitor(func() { onResponse(nil) })
	return w, nil
}

func (w *Watch) monitor(onLost func()) {
	w.stage.After(pollInterval, func() {
		switch stream := w.watcher.Stream; {
		case stream == nil:
		case stream.IsLive():
			w.monitor(onLost)
		default:
			w.Close()
			onLost()
		}
	})
}

// Progress requests a progress notification.
func (w *Watch) Progress() {
	if stream := w.watcher.Stream; stream != nil && stream.IsLive() {
		stream.AskProgress()
	}
}

// Close cancels the watch, if it is still open.
func (w *Watch) Close() {
	if stream := w.watcher.Stream; stream != nil {
		w.watcher.Stream = nil
		stream.Records[0].Live = false
		stream.Close()
		w.stage.recorder.record(recording.Event{Kind: recording.Watch, Who: w.client, Of: w.id})
	}
}
