package main

import (
	"context"
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// watchRequests returns the request for watcher i.
type watchRequests func(i int) *pb.WatchCreateRequest

func watchScenario() scenario {
	creating := func(name string, ranges func(*session) watchRequests) step {
		return reading("create and cancel, "+name, perWatcher, func(s *session) int {
			w := s.watch(s.n, ranges(s))
			defer w.close()
			w.await(s.n, 0)
			s.together(func() {
				for id := range int64(s.n) {
					w.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{
						CancelRequest: &pb.WatchCancelRequest{WatchId: id}}})
				}
			}, func() {
				for range s.n {
					s.record(w.receive().WatchId)
				}
			})
			return s.n
		})
	}
	return scenario{name: "watches", size: 1500, steps: []step{
		creating("keys", watchKeys),
		creating("prefixes", watchPrefixes),
		creating("overlapping ranges", watchOverlaps),
		reading("open and close a stream", perCall, func(s *session) int {
			return s.calls(s.callers, 200, func(int) { s.watchAll(1, 0, watchKeys(s)) })
		}),
		setup(func(s *session) { s.replaceWatchers(s.n, watchPrefixes(s)) }),
		writing("put to one of many watched prefixes", perCall, func(s *session) int {
			return s.awaitWatchers(s.opts.scaled(3000), func() { putKeys(s) })
		}),
		writing("txns to many watched prefixes", perEvent, func(s *session) int {
			s.marked = s.revision()
			return s.awaitWatchers(s.n, func() { loadKeys(s) })
		}),
		writing("put and progress request", perCall, func(s *session) int {
			return s.calls(1, 200, func(int) {
				s.put([]byte("unwatched"), nil)
				s.watchers.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{
					ProgressRequest: &pb.WatchProgressRequest{}}})
				s.record(s.watchers.receive().Header.Revision)
			})
		}),
		reading("resume far behind", perWatcher, func(s *session) int {
			return s.watchAll(s.n/4, s.n/4, func(i int) *pb.WatchCreateRequest {
				return &pb.WatchCreateRequest{Key: s.key(i), StartRevision: s.marked + 1}
			})
		}),
		setup(func(s *session) {
			s.put([]byte("last"), nil)
			s.marked = s.revision()
			s.replaceWatchers(s.n, watchOverlaps(s))
		}),
		reading("resume on one key", perWatcher, func(s *session) int {
			return s.watchAll(s.n, s.n, func(int) *pb.WatchCreateRequest {
				return &pb.WatchCreateRequest{Key: []byte("last"), StartRevision: s.marked}
			})
		}),
		writing("put in overlapping ranges", perEvent, func(s *session) int {
			return s.n * s.each(1, 10, func(i int) {
				s.awaitWatchers(s.n, func() { s.put([]byte(s.prefix+"z"), s.value(i, 0)) })
			})
		}),
		writing("put to many streams", perEvent, func(s *session) int {
			return s.fanOut(s.n/10+1, s.watchOne)
		}),
	}}
}

func deleteScenario() scenario {
	// watching writes the keys again, before their watchers exist.
	watching := func(watchers func(*session) int, ranges func(*session) watchRequests) step {
		return setup(func(s *session) {
			s.replaceWatchers(0, nil)
			loadKeys(s)
			s.replaceWatchers(watchers(s), ranges(s))
		})
	}
	return scenario{name: "delete a prefix", size: 6000, steps: []step{
		setup(func(s *session) { loadKeys(s) }),
		writing("no watchers", perKey, deleteKeys),
		watching(func(*session) int { return 256 }, watchDirectories),
		writing("256 prefix watchers with prev_kv", perKey, func(s *session) int {
			return s.awaitWatchers(s.n, func() { deleteKeys(s) })
		}),
		watching(func(s *session) int { return s.n / 10 }, watchKeys),
		writing("watchers of a tenth of the keys", perKey, func(s *session) int {
			s.awaitWatchers(s.n/10, func() { deleteKeys(s) })
			return s.n
		}),
	}}
}

func watchKeys(s *session) watchRequests {
	return func(i int) *pb.WatchCreateRequest { return &pb.WatchCreateRequest{Key: s.key(i)} }
}

func watchPrefixes(s *session) watchRequests {
	return func(i int) *pb.WatchCreateRequest {
		return &pb.WatchCreateRequest{Key: s.key(i), RangeEnd: prefixEnd(s.key(i))}
	}
}

func watchDirectories(s *session) watchRequests {
	return func(i int) *pb.WatchCreateRequest {
		prefix := fmt.Appendf(nil, "%s%02x/", s.prefix, i)
		return &pb.WatchCreateRequest{Key: prefix, RangeEnd: prefixEnd(prefix), PrevKv: true}
	}
}

func watchOverlaps(s *session) watchRequests {
	return func(i int) *pb.WatchCreateRequest {
		return &pb.WatchCreateRequest{Key: s.key(i), RangeEnd: prefixEnd([]byte(s.prefix))}
	}
}

// featureWatch is a watch stream over gRPC, JSON or a websocket. Only the first has send.
type featureWatch struct {
	s       *session
	send    func(*pb.WatchRequest)
	receive func() *pb.WatchResponse
	close   func()
}

// watchOpener opens a stream with one watcher.
type watchOpener func(*pb.WatchCreateRequest) *featureWatch

func createRequest(r *pb.WatchCreateRequest) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}
}

// watch opens a gRPC stream, and requests n watchers without waiting for them.
func (s *session) watch(n int, request watchRequests) *featureWatch {
	ctx, cancel := context.WithCancel(s.ctx)
	w := &featureWatch{s: s, close: cancel}
	stream := s.must(pb.NewWatchClient(s.conn).Watch(ctx))
	requested := make(chan struct{})
	go func() {
		defer close(requested)
		for i := range n {
			_ = stream.Send(createRequest(request(i))) // Recv returns the error
		}
	}()
	w.send = func(r *pb.WatchRequest) {
		<-requested
		s.check(stream.Send(r))
	}
	w.receive = func() *pb.WatchResponse { return s.must(stream.Recv()) }
	return w
}

// watchOne is the watchOpener for gRPC.
func (s *session) watchOne(r *pb.WatchCreateRequest) *featureWatch {
	return s.watch(1, func(int) *pb.WatchCreateRequest { return r })
}

// await receives until a number of watchers is created, and a number of events has arrived.
func (w *featureWatch) await(watchers, events int) {
	for watchers > 0 || events > 0 {
		r := w.receive()
		if r.Canceled {
			w.s.check(errors.New("a watcher is canceled: " + r.CancelReason))
		}
		if r.Created {
			watchers--
		}
		events -= len(r.Events)
		for _, e := range r.Events {
			w.s.record(int64(e.Type), e.Kv.Key, e.Kv.Value, e.PrevKv.GetValue())
		}
	}
}

// watchAll creates watchers, awaits their events, and closes their stream. It returns watchers.
func (s *session) watchAll(watchers, events int, request watchRequests) int {
	w := s.watch(watchers, request)
	defer w.close()
	w.await(watchers, events)
	return watchers
}

// since returns the request for the events of all keys after a revision.
func (s *session) since(revision int64) *pb.WatchCreateRequest {
	prefix := []byte(s.prefix)
	return &pb.WatchCreateRequest{
		Key: prefix, RangeEnd: prefixEnd(prefix), StartRevision: revision + 1}
}

// catchUp reads the first events. With prevKV it begins after session.marked, where keys have
// earlier versions.
func (s *session) catchUp(events int, prevKV bool) int {
	r := s.since(0)
	if prevKV {
		r = s.since(s.marked)
		r.PrevKv = true
	}
	s.watchAll(1, events, func(int) *pb.WatchCreateRequest { return r })
	return events
}

// replaceWatchers sets session.watchers.
func (s *session) replaceWatchers(n int, request watchRequests) {
	if s.watchers != nil {
		s.watchers.close()
	}
	s.watchers = s.watch(n, request)
	s.watchers.await(n, 0)
}

// awaitWatchers receives the events that write causes for session.watchers. It returns events.
func (s *session) awaitWatchers(events int, write func()) int {
	s.together(write, func() { s.watchers.await(0, events) })
	return events
}

// fanOut puts a key that a number of streams watch, and returns the number of events.
func (s *session) fanOut(streams int, open watchOpener) int {
	const puts = 60 // etcd's websockets drop a response above 64 KiB
	key := []byte("watched")
	all := make([]*featureWatch, streams)
	s.each(s.callers, streams, func(i int) {
		all[i] = open(&pb.WatchCreateRequest{Key: key})
		all[i].await(1, 0)
	})
	s.together(func() {
		s.each(1, puts, func(i int) { s.put(key, s.value(i, 0)) })
	}, func() {
		s.each(streams, streams, func(i int) {
			defer all[i].close()
			all[i].await(0, puts)
		})
	})
	return streams * puts
}
