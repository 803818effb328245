package entry

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

// Caller is on whose behalf a request is made. The zero Caller is a client that has not proved who it is.
type Caller struct {
	User string // empty: nobody
	// AuthRevision is that of users and roles by which the caller has proved who it is, or Certified.
	AuthRevision uint64
}

// Sign notes in a request on whose behalf it is made. The note is etcd's: the request's header. Envelopes hold it apart, once for many requests.
func (c Caller) Sign(r *pb.InternalRaftRequest) {
	r.Header = nil
	if c != (Caller{}) {
		r.Header = &pb.RequestHeader{Username: c.User, AuthRevision: c.AuthRevision}
	}
}

// CallerOf reads what Sign has noted.
func CallerOf(r *pb.InternalRaftRequest) Caller {
	return Caller{User: r.GetHeader().GetUsername(), AuthRevision: r.GetHeader().GetAuthRevision()}
}
