package shadowsource

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/port"
)

// revision is a response with n events, each with a value of size bytes.
func revision(number int64, n, size int) *pb.WatchResponse {
	r := &pb.WatchResponse{Header: &pb.ResponseHeader{ClusterId: 9}}
	for i := range n {
		r.Events = append(r.Events, &mvccpb.Event{Kv: &mvccpb.KeyValue{
			Key: fmt.Append(nil, i), ModRevision: number, Value: make([]byte, size)}})
	}
	return r
}

func drain(feed port.Feed) (all []*pb.WatchResponse, _ error) {
	for {
		some, err := wait(feed.Next)
		if all = append(all, some...); err != nil {
			return all, err
		}
	}
}

func TestFeed_KeepsWhatNobodyAsksForAndEndsAfterIt(t *testing.T) {
	const revisions = 500
	f := (&fake{watch: func(_ *pb.WatchCreateRequest, stream pb.Watch_WatchServer) error {
		for i := range int64(revisions) {
			err := errors.Join(stream.Send(revision(i, 1, 100)), stream.Send(revision(i, 0, 0)))
			if err != nil {
				return err
			}
		}
		return rpctypes.ErrGRPCNoLeader
	}}).serve(t)
	s, files := open(t, Config{Endpoints: []string{f.url}})
	s.spoolLimits = spoolLimits{batch: 1000, memory: 3000, file: 10_000}
	feed := s.Watch(f.url, 1)
	files.await(t, 1)
	all, err := drain(feed)
	if len(all) != revisions || !matchesMessage(err, rpctypes.ErrGRPCNoLeader) {
		t.Fatalf("%d responses, error %v", len(all), err)
	}
	for i, r := range all {
		if !proto.Equal(r, revision(int64(i), 1, 100)) {
			t.Fatalf("response %d is %v", i, r)
		}
	}
	files.await(t, 0)

	feed = s.Watch(f.url, 1)
	files.await(t, 1)
	feed.Close()
	files.await(t, 0)
	if some, err := wait(feed.Next); len(some) > 0 || err == nil {
		t.Errorf("after Close: %d responses, error %v", len(some), err)
	}
}

func TestFeed_TellsOfACancellationAndOfClose(t *testing.T) {
	f := (&fake{watch: func(r *pb.WatchCreateRequest, stream pb.Watch_WatchServer) error {
		if r.GetStartRevision() == 1 {
			_ = stream.Send(&pb.WatchResponse{Canceled: true, CompactRevision: 5})
		}
		<-stream.Context().Done()
		return nil
	}}).serve(t)
	s, _ := open(t, Config{Endpoints: []string{f.url}})
	if all, err := drain(s.Watch(f.url, 1)); len(all) != 1 || all[0].GetCompactRevision() != 5 {
		t.Errorf("%v, error %v", all, err)
	}
	feed := s.Watch(f.url, 5)
	if _, err := wait(func(done func([]*pb.WatchResponse, error)) {
		feed.Next(done)
		feed.Close()
	}); err == nil {
		t.Error("a Next that waits gets no error")
	}
}

// Revision 2 is cut here, and 3 is too large for that: the source is asked to cut it.
func TestFeed_GivesLargeRevisionsInFragments(t *testing.T) {
	whole := []*pb.WatchResponse{revision(2, 50, 100), revision(3, 200, 100)}
	f := (&fake{watch: func(r *pb.WatchCreateRequest, stream pb.Watch_WatchServer) error {
		if !r.GetFragment() {
			return errors.Join(stream.Send(whole[0]), stream.Send(whole[1]))
		}
		if r.GetStartRevision() != 3 {
			t.Errorf("fragments are asked for from revision %d on", r.GetStartRevision())
		}
		h, events := whole[1].GetHeader(), whole[1].GetEvents()
		return errors.Join(
			stream.Send(&pb.WatchResponse{Header: h, Events: events[:150], Fragment: true}),
			stream.Send(&pb.WatchResponse{Header: h, Events: events[150:]}))
	}}).serve(t)
	s, _ := open(t, Config{Endpoints: []string{f.url}})
	s.spoolLimits.batch, s.maxUnfragmentedBytes = 1000, 10_000
	all, err := drain(s.Watch(f.url, 2))
	var joined []*pb.WatchResponse
	var events []*mvccpb.Event
	for _, r := range all {
		if size := proto.Size(r); size > 1010 || r.GetHeader().GetClusterId() != 9 {
			t.Errorf("a response of %d bytes, with the header %v", size, r.GetHeader())
		}
		if events = append(events, r.GetEvents()...); !r.GetFragment() {
			joined, events = append(joined, &pb.WatchResponse{Header: r.GetHeader(), Events: events}), nil
		}
	}
	equal := func(a, b *pb.WatchResponse) bool { return proto.Equal(a, b) }
	if !slices.EqualFunc(joined, whole, equal) {
		t.Errorf("%d revisions that are not the source's, error %v", len(joined), err)
	}
}

// watched is a file that fails now and then, and must not grow beyond a size.
type watched struct {
	port.File
	t    *testing.T
	most int
}

func (w watched) WriteAt(p []byte, at int64) (int, error) {
	if int(at)+len(p) > w.most {
		w.t.Errorf("the file grows to %d bytes", int(at)+len(p))
	}
	if at > 0 && rand.N(20) == 0 {
		return 0, errors.New("the disk is full")
	}
	return w.File.WriteAt(p, at)
}

func TestSpool_KeepsOrderAndBoundsWhateverTheDiskDoes(t *testing.T) {
	const messages = 20_000
	bounds, files := spoolLimits{batch: 100, memory: 200, file: 700}, &files{dir: t.TempDir()}
	s := newSpool(bounds, func() (port.File, error) {
		file, err := files.scratch()
		return watched{file, t, bounds.file}, err
	})
	message := func(i int) string { return fmt.Sprintf("%*d", i*7%60, i) }
	go func() {
		for i := range messages {
			s.add([]byte(message(i)))
		}
		s.finish(errFeedEnded)
	}()
	files.await(t, 1)
	for i := 0; ; {
		batch, err := s.take()
		if err != nil {
			if i != messages || !errors.Is(err, errFeedEnded) {
				t.Errorf("%d messages, error %v", i, err)
			}
			break
		}
		for ; len(batch) > 0; i++ {
			got, n := protowire.ConsumeString(batch)
			if got != message(i) {
				t.Fatalf("message %d is %q", i, got)
			}
			batch = batch[n:]
		}
	}
	files.await(t, 0)
}
