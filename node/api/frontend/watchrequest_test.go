package frontend

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"
)

func TestCodec_ReadsWatchRequestsAsTheLibraryDoes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		number := func(name string) int64 { return rapid.Int64().Draw(t, name) }
		flag := func(name string) bool { return rapid.Bool().Draw(t, name) }
		create := marshal(t, &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{
				Key: someBytes.Draw(t, "key"), RangeEnd: someBytes.Draw(t, "end"),
				StartRevision: number("start"), ProgressNotify: flag("notify"), PrevKv: flag("prev"),
				WatchId: number("id"), Fragment: flag("fragment"),
			},
		}})
		cancel := marshal(t, &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{
			CancelRequest: &pb.WatchCancelRequest{WatchId: number("canceled")},
		}})
		if !decodeWatch(create, new(pb.WatchRequest)) || !decodeWatch(cancel, new(pb.WatchRequest)) {
			t.Fatal("a usual request is left to the library")
		}
		both := append(append([]byte(nil), create...), cancel...)
		for _, data := range [][]byte{create, cancel, both} {
			for range 4 { // intact at first
				got, want := new(pb.WatchRequest), new(pb.WatchRequest)
				err, wantErr := newCodec().Decode(data, got), proto.Unmarshal(data, want)
				if (err == nil) != (wantErr == nil) || err == nil && !proto.Equal(got, want) {
					t.Fatalf("%x: %v, %v; want %v, %v", data, got, err, want, wantErr)
				}
				data[rapid.IntRange(0, len(data)-1).Draw(t, "at")] = rapid.Byte().Draw(t, "byte")
			}
		}
	})
}
