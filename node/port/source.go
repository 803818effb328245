package port

import (
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// Source is a client for the cluster that a shadow replicates, using etcd's client API. An endpoint
// is one of the configured ones. No method blocks. Each done is called once, in a later turn,
// unless the member has stopped. Errors are safe to log, and have the source's gRPC status if it
// responded. The port authenticates by itself.
type Source interface {
	// Ask makes one call to one endpoint, without retries. It times out after SourceTimeout,
	// except for HashKV. The request is one of: RangeRequest, StatusRequest, MemberListRequest,
	// AlarmRequest, HashKVRequest, LeaseLeasesRequest, LeaseTimeToLiveRequest, AuthStatusRequest, a
	// LeaseRevokeRequest that names no lease, and an AuthenticateRequest that names no user.
	Ask(endpoint string, request proto.Message, done func(proto.Message, error))
	// Watch begins a watch of all keys from a revision on, with fragments.
	Watch(endpoint string, from int64) Feed
	// Snapshot fetches the source's database into a temporary file, and checks its hash.
	Snapshot(endpoint string, done func(SourceFile, error))
	// Probe reports whether an endpoint refuses connections. A timeout is not a refusal.
	Probe(endpoint string, done func(refused bool))
	// CheckProbe reports why Probe would find no refusal if the endpoint's member stopped now.
	CheckProbe(endpoint string, done func(error))
}

// SourceTimeout is the timeout of Source.Ask.
const SourceTimeout = 5 * time.Second

// Feed is a watch on the source. It buffers responses, on disk if necessary, as a lagging watch
// burdens the source, and may be cancelled by a compaction.
type Feed interface {
	// Next waits for responses with events, or the one that cancels the watch. It returns the
	// received ones in order, up to about a megabyte unless one is larger. An error follows all
	// responses, and ends the feed. Calls must not overlap.
	Next(done func([]*pb.WatchResponse, error))
	// Close ends the watch. A pending Next fails.
	Close()
}

// SourceFile is an etcd database without its trailing hash. A lane may read it.
type SourceFile interface {
	io.ReaderAt
	Size() int64
	// Close removes it.
	Close()
}
