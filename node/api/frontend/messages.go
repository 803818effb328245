package frontend

import (
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/pbfield"
)

// errWire reports invalid protobuf encoding.
var errWire = errors.New("proto: cannot parse invalid wire-format data")

// readerErr returns the error of a reader that has stopped.
func readerErr(r *pbfield.Reader) error {
	if r.Bad {
		return errWire
	}
	return nil
}

// decodePut decodes a PutRequest like proto.Unmarshal, but drops unknown fields. The key and value
// refer to data.
func decodePut(data []byte, m *pb.PutRequest) error {
	return decodingErr(logentry.DecodePut(data, m))
}

// decodeRange reads a RangeRequest as decodePut reads a PutRequest.
func decodeRange(data []byte, m *pb.RangeRequest) error {
	return decodingErr(logentry.DecodeRange(data, m))
}

func decodingErr(d logentry.Decoding) error {
	if d == logentry.Failed {
		return errWire
	}
	return nil
}

// responseHeader holds the fields of a ResponseHeader.
type responseHeader struct {
	Cluster, Member, Term uint64
	Revision              int64
}

// headerOf converts a ResponseHeader.
func headerOf(h *pb.ResponseHeader) responseHeader {
	return responseHeader{Cluster: h.GetClusterId(), Member: h.GetMemberId(), Term: h.GetRaftTerm(), Revision: h.GetRevision()}
}

// maxHeaderLen bounds an encoded header with its tag and length.
const maxHeaderLen = 2 + 4*(1+10)

// append appends the header as field 1 of a response.
func (h responseHeader) append(dst []byte) []byte {
	dst = pbfield.BeginMessage(dst, 1, 0)
	start := len(dst)
	dst = h.appendFields(dst)
	// Four varints with their tags take less than 128 bytes: their length is one byte.
	dst[start-1] = byte(len(dst) - start)
	return dst
}

// appendFields appends the header as a message of its own.
func (h responseHeader) appendFields(dst []byte) []byte {
	dst = pbfield.AppendInt(dst, 1, int64(h.Cluster))
	dst = pbfield.AppendInt(dst, 2, int64(h.Member))
	dst = pbfield.AppendInt(dst, 3, h.Revision)
	return pbfield.AppendInt(dst, 4, int64(h.Term))
}

// encodeRange encodes a RangeResponse around the state machine's pre-encoded key-values.
func encodeRange(h responseHeader, r *mvcc.RangeResult) *encoded {
	if r.Packed() || hasManySmallKVs(r) {
		return (&lazyRange{before: h.append(nil), result: r, after: appendRangeEnd(nil, r)}).encoded()
	}
	if size := r.Size(); maxRangeSize(r) > chunkSize.Get() {
		return encodeParts(h.append(nil), r, size, appendRangeEnd(nil, r))
	}
	return encodePooled(maxRangeSize(r), func(b []byte) []byte { return appendRange(b, h, r) })
}

// maxRangeSize bounds a RangeResponse: its header, the key-values, more and count.
func maxRangeSize(r *mvcc.RangeResult) int { return maxHeaderLen + r.Size() + 2 + 11 }

// Chunk writes a RangeStreamResponse as Range does a RangeResponse.
func encodeChunk(c *call.Chunk, s node.Status) *encoded {
	if size := c.Size(); size > chunkSize.Get() {
		before, after := c.Framing(s)
		return encodeParts(before, c.Result, size, after)
	}
	return encodePooled(c.Size(), func(b []byte) []byte { return c.Append(b, s) })
}

// encodePooled encodes a response of at most size bytes. It uses a pooled buffer if the pool has
// that size.
func encodePooled(size int, write func([]byte) []byte) *encoded {
	if mem.IsBelowBufferPoolingThreshold(size) || size > chunkSize.Get() {
		return &encoded{data: mem.BufferSlice{mem.SliceBuffer(write(make([]byte, 0, size)))}}
	}
	var pool bufferPool
	buf := pool.Get(size)
	*buf = write((*buf)[:0])
	return &encoded{data: mem.BufferSlice{mem.NewBuffer(buf, pool)}}
}

func appendRange(b []byte, h responseHeader, r *mvcc.RangeResult) []byte {
	return appendRangeEnd(r.AppendKVs(h.append(b)), r)
}

// appendRangeEnd appends the fields after the key-values.
func appendRangeEnd(b []byte, r *mvcc.RangeResult) []byte {
	b = pbfield.AppendBool(b, 3, r.More)
	return pbfield.AppendInt(b, 4, r.Count)
}

// encodePut writes a PutResponse.
func encodePut(m *pb.PutResponse) mem.BufferSlice {
	b := make([]byte, 0, maxHeaderLen)
	if h := m.GetHeader(); h != nil {
		b = headerOf(h).append(b)
	}
	if kv := m.GetPrevKv(); kv != nil {
		b = pbfield.BeginMessage(b, 2, proto.Size(kv))
		// Marshaling a KeyValue cannot fail.
		b, _ = proto.MarshalOptions{}.MarshalAppend(b, kv)
	}
	return mem.BufferSlice{mem.SliceBuffer(b)}
}

// decodeKeepAlive reads a LeaseKeepAliveRequest as decodePut reads a PutRequest.
func decodeKeepAlive(data []byte, m *pb.LeaseKeepAliveRequest) error {
	r := pbfield.Read(data)
	for r.Next() {
		if r.Field == pbfield.Int|1 {
			m.ID = r.Int
		}
	}
	return readerErr(&r)
}

// maxKeepAliveLen bounds an encoded LeaseKeepAliveResponse.
const maxKeepAliveLen = maxHeaderLen + 2*(1+10)

// appendKeepAlive writes a LeaseKeepAliveResponse.
func appendKeepAlive(b []byte, m *pb.LeaseKeepAliveResponse) []byte {
	b = slices.Grow(b, maxKeepAliveLen)
	if h := m.GetHeader(); h != nil {
		b = headerOf(h).append(b)
	}
	b = pbfield.AppendInt(b, 2, m.GetID())
	return pbfield.AppendInt(b, 3, m.GetTTL())
}

// encodeSnapshot writes a SnapshotResponse. The result shares the blob.
func encodeSnapshot(m *pb.SnapshotResponse) mem.BufferSlice {
	b := make([]byte, 0, maxHeaderLen+2*(1+10)+2+len(m.GetVersion()))
	if h := m.GetHeader(); h != nil {
		b = headerOf(h).append(b)
	}
	b = pbfield.AppendInt(b, 2, int64(m.GetRemainingBytes()))
	if n := len(m.GetBlob()); n > 0 {
		b = pbfield.BeginMessage(b, 3, n)
	}
	blobAt := len(b)
	b = pbfield.AppendBytes(b, 4, []byte(m.GetVersion()))
	return mem.BufferSlice{
		mem.SliceBuffer(b[:blobAt]), mem.SliceBuffer(m.GetBlob()), mem.SliceBuffer(b[blobAt:]),
	}
}
