package encode

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// AppendSmall appends v if it is a keep-alive response.
//
// Deprecated: Use Marshal.
func (c *Codec) AppendSmall(b []byte, v any) ([]byte, bool) {
	m, ok := v.(*pb.LeaseKeepAliveResponse)
	if !ok {
		return b, false
	}
	out := appendKeepAlive(b, m)
	c.Sent.Add(uint64(len(out) - len(b)))
	return out, true
}

// WatchResponse decodes an encoded watch response.
//
// Deprecated: Use Marshal and proto.Unmarshal.
func (c *Codec) WatchResponse(e *Encoded) (*pb.WatchResponse, error) {
	data, err := c.Marshal(e)
	if err != nil {
		return nil, err
	}
	r := &pb.WatchResponse{}
	return r, proto.Unmarshal(flatten(data), r)
}

// Room returns an empty buffer with that capacity.
//
// Deprecated: Use make.
func (e *WatchEncoder) Room(bytes int) []byte { return make([]byte, 0, bytes) }
