package stage

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/film"
)

// Watch is one watch, on a stream of its own.
type Watch struct {
	stage   *Stage
	watcher *client.Watcher
	client  string
	id      film.ID
}

// Watch begins a watch. heard is given each response, and nil at last if the member is gone. The
// error is ErrRefused where the member takes no watches now.
func (s *Stage) Watch(
	who, member string, r *pb.WatchCreateRequest, heard func(*pb.WatchResponse),
) (*Watch, error) {
	conn, err := s.connect(who, member)
	if err != nil {
		return nil, err
	}
	if processState(conn.At) != "up" || !client.Serves(conn.At) {
		return nil, ErrRefused
	}
	w := &Watch{stage: s, client: who, watcher: &client.Watcher{Connection: conn, Packs: conn.Chance}}
	w.id = s.camera.cause(film.Event{Kind: film.Watch, Who: who, To: member,
		Text: keysText(r.GetKey(), r.GetRangeEnd())})
	w.watcher.Heard = func(resp *pb.WatchResponse) {
		if all := resp.GetEvents(); len(all) > 0 {
			s.camera.record(film.Event{Kind: film.Told, Who: who, Of: w.id, Text: callText(all[len(all)-1])})
		}
		s.jury.unchecked++
		heard(resp)
	}
	w.watcher.Stream = client.NewWatchStream(w.watcher)
	w.watcher.Create(r, nil)
	w.lookAfter(func() { heard(nil) })
	return w, nil
}

func (w *Watch) lookAfter(gone func()) {
	w.stage.After(noticeWithin, func() {
		switch stream := w.watcher.Stream; {
		case stream == nil:
		case stream.Stands():
			w.lookAfter(gone)
		default:
			w.Close()
			gone()
		}
	})
}

// Progress asks how far the watch is.
func (w *Watch) Progress() {
	if stream := w.watcher.Stream; stream != nil && stream.Stands() {
		stream.AskProgress()
	}
}

// Close ends the watch, unless it has ended.
func (w *Watch) Close() {
	if stream := w.watcher.Stream; stream != nil {
		w.watcher.Stream, stream.Records[0].Live = nil, false
		stream.Close()
		w.stage.camera.record(film.Event{Kind: film.Watch, Who: w.client, Of: w.id})
	}
}
