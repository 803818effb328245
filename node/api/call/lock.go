package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// errSessionExpired is etcd's error for a key that is deleted while Lock waits, usually with its
// lease.
var errSessionExpired = status.Error(codes.Unknown, "mutex: session is expired")

// Lock waits for a lock and acquires it (Lock.Lock). The response's key exists while the lock is
// held. It is the lock's name, a slash and the lease id in hex. The lock is held at the header's
// revision. A lease that already holds or awaits the lock keeps its position in the queue. As in
// etcd, a request without a lease gets one of 60 s, which is not renewed.
//
// Lock runs on the event loop, and calls done once there, possibly before it returns. It fails with
// the errors of Txn and LeaseGrant, converted by toClientLibraryError (an unknown lease gives
// ErrGRPCLeaseNotFound's text). If the lease expires or the key is deleted during the wait, it
// fails with "mutex: session is expired"; etcd does so only at the front of the queue.
//
// cancel must be called on the event loop. It leaves the queue, and then calls done with
// ErrGRPCCanceled. It does nothing once done was called.
func Lock(g *Admitter, m Replica, caller Caller, r *v3lockpb.LockRequest, done func(*v3lockpb.LockResponse, error)) (cancel func()) {
	c := &contender{
		admitter: g, member: m, caller: caller, prefix: queuePrefix(r.GetName()), lease: r.GetLease(), expiredErr: errSessionExpired,
	}
	c.respond = func(h *pb.ResponseHeader, err error) {
		if err != nil {
			done(nil, toClientLibraryError(err))
			return
		}
		done(&v3lockpb.LockResponse{Header: h, Key: c.key}, nil)
	}
	return c.start(v3lockpb.Lock_Lock_FullMethodName)
}

// Unlock releases a lock by deleting its key, if that exists (Lock.Unlock). Like Do, it runs on the
// event loop.
func Unlock(g *Admitter, m Replica, caller Caller, r *v3lockpb.UnlockRequest, done func(*v3lockpb.UnlockResponse, error)) {
	g.admit(caller, m, v3lockpb.Lock_Unlock_FullMethodName, nil, func(caller Caller, err error) {
		if err != nil {
			done(nil, toClientLibraryError(err))
			return
		}
		Do(g, m, caller, &DeleteRange, &pb.DeleteRangeRequest{Key: r.GetKey()}, func(resp *pb.DeleteRangeResponse, _ *Outcome, err error) {
			if err != nil {
				done(nil, toClientLibraryError(err))
				return
			}
			done(&v3lockpb.UnlockResponse{Header: resp.GetHeader()}, nil)
		})
	})
}
