package port

import (
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// Source is the cluster that a shadow follows, by etcd's client API. An endpoint is one of those
// that the member was given. No method blocks. Each done is called once, in a later turn, unless
// the member has ended. Errors are fit for logs, and have the source's gRPC status where it has
// answered. The port logs in by itself; an optional method, Logins() uint64, counts its successes.
type Source interface {
	// Ask makes one call at one endpoint, and never repeats it. It ends within SourcePatience, but
	// for HashKV. The request is one of: RangeRequest, StatusRequest, MemberListRequest,
	// AlarmRequest, HashKVRequest, LeaseLeasesRequest, LeaseTimeToLiveRequest, AuthStatusRequest,
	// a LeaseRevokeRequest that names no lease, and an AuthenticateRequest that names no user.
	Ask(endpoint string, request proto.Message, done func(proto.Message, error))
	// Watch begins a watch of all keys from a revision on, with fragments.
	Watch(endpoint string, from int64) Feed
	// Snapshot fetches the source's database into a temporary file, and checks its hash.
	Snapshot(endpoint string, done func(SourceFile, error))
	// Probe says whether an endpoint refuses connections. A timeout is no refusal.
	Probe(endpoint string, done func(refused bool))
}

// ProbeChecker is a Source whose endpoints can have several addresses.
type ProbeChecker interface {
	// CheckProbe reports why Probe would find no refusal if the endpoint's member stopped now.
	CheckProbe(endpoint string, done func(error))
}

// SourcePatience is how long Source.Ask waits for an answer.
const SourcePatience = 5 * time.Second

// Feed is a watch at the source. It takes what the source sends while nobody asks, and keeps it,
// on a disk if need be: a watch that lags is a burden to the source, and may be compacted away.
type Feed interface {
	// Next waits for responses with events, or the one that cancels the watch. It gives those that
	// have come, in order, and about a megabyte at most unless one is larger. An error comes after
	// all that was received, and ends the feed. One call at a time.
	Next(done func([]*pb.WatchResponse, error))
	// Close ends the watch. A Next that waits is answered with an error.
	Close()
}

// SourceFile is a database of etcd's, without the hash at its end. A lane may read it.
type SourceFile interface {
	io.ReaderAt
	Size() int64
	// Close removes it.
	Close()
}
