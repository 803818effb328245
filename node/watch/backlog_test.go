package watch_test

import (
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/watch"
)

// shapes has "WATCH: EVENTS@REVISION" for each response with events.
func shapes(all []*pb.WatchResponse) (told []string) {
	for _, m := range all {
		if len(m.Events) > 0 {
			told = append(told, fmt.Sprintf("%d: %d@%d", m.WatchId, len(m.Events), m.Header.Revision))
		}
	}
	return told
}

// Some clients look only at the first event of a response.
func TestStep_ALiveWatchGetsAResponseForEachRevision(t *testing.T) {
	w := newWorld(t)
	c := w.client(watch.Options{})
	for _, start := range []int64{0, 3} {
		c.create(&pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("c"), StartRevision: start})
	}
	c.drain()
	w.put("a", "1")
	w.txn("a", "b")
	w.put("other", "1")
	w.put("b", "1")
	w.catchUp()
	want := []string{"0: 1@2", "0: 2@3", "1: 2@3", "0: 1@5", "1: 1@5"}
	if got := shapes(c.step()); !slices.Equal(got, want) {
		t.Errorf("live watches are told %q, want %q", got, want)
	}
	c.create(&pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("c"), StartRevision: 2})
	if got, want := shapes(c.step()), []string{"2: 4@5"}; !slices.Equal(got, want) {
		t.Errorf("a watch of the past is told %q, want %q", got, want)
	}
}

func TestStep_OnlyAStreamFarBehindPacksRevisions(t *testing.T) {
	const far = 20
	w := newWorld(t)
	c := w.client(watch.Options{ChunkBytes: 500, PackEvents: far})
	c.create(&pb.WatchCreateRequest{Key: []byte("a")})
	c.drain()
	// burst returns how many responses have come before the first with several revisions; -1: none has.
	burst := func(puts, eachStep int) (single int) {
		var told []*pb.WatchResponse
		for first := true; first || c.due; first, puts = false, eachStep {
			for range puts {
				w.put("a", "1")
			}
			w.catchUp()
			told = append(told, c.step()...)
		}
		return slices.IndexFunc(told, func(m *pb.WatchResponse) bool { return len(m.Events) > 1 })
	}
	if single := burst(10*far, 0); single != -1 {
		t.Errorf("one burst is packed after %d responses", single)
	}
	if single := burst(10*far, 1); single < far || single > 2*far {
		t.Errorf("a stream that lags while changes come packs after %d responses, want some %d", single, far)
	}
	if single := burst(far/2, 1); single != -1 {
		t.Errorf("a stream that has caught up packs after %d responses", single)
	}
}

// A step's responses are bounded, too, though all watchers share the events.
func TestStep_CountsEachResponse(t *testing.T) {
	const watchers, chunk = 50, 10_000
	w := newWorld(t)
	c := w.client(watch.Options{ChunkBytes: chunk})
	for range watchers {
		c.create(&pb.WatchCreateRequest{Key: []byte("a")})
	}
	c.drain()
	for range 100 {
		w.put("a", "1")
	}
	w.catchUp()
	if n := len(c.step()); n == 0 || n > chunk/32+watchers {
		t.Errorf("a step has %d responses", n)
	}
}
