package load

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	minValueBytes, maxValueBytes = 10, 1_400_000
	// BulkValueBytes is the mean of the log-uniform sizes in that range.
	BulkValueBytes = 118_000
	// A value begins with unique bytes, and ends with a checksum of itself and its key.
	uniqueBytes, checksumBytes = 6, 4
)

// filler is the source of value bytes. The first three quarters are incompressible; the last
// compresses well.
var filler = func() []byte {
	b := make([]byte, 4*maxValueBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	for i := 3 * maxValueBytes; i < len(b); i++ {
		b[i] = 'a' + b[i]%4
	}
	return b
}()

func newValue(r *rand.Rand, key []byte, size int) []byte {
	v := make([]byte, size-checksumBytes, size)
	copy(v, filler[r.IntN(len(filler)-size):])
	copy(v[:uniqueBytes], binary.BigEndian.AppendUint64(nil, r.Uint64()))
	return binary.BigEndian.AppendUint32(v, checksum(key, v))
}

func checksum(key, body []byte) uint32 { return uint32(xxhash.Sum64(key) ^ xxhash.Sum64(body)) }

// checkValues fails if a response has a value that was never written to its key. It does not apply
// to keys-only responses.
func checkValues(resp proto.Message) (err error) {
	walk(resp.ProtoReflect(), func(m protoreflect.Message) {
		kv, ok := m.Interface().(*mvccpb.KeyValue)
		if !ok || kv.Version == 0 { // a deletion
			return
		}
		end := len(kv.Value) - checksumBytes
		if end < 0 || binary.BigEndian.Uint32(kv.Value[end:]) != checksum(kv.Key, kv.Value[:end]) {
			err = fmt.Errorf("got a value that was never written to %s: %d bytes "+
				"at revision %d, beginning with %.16x",
				kv.Key, len(kv.Value), kv.ModRevision, kv.Value)
		}
	})
	return err
}

// checkResponse returns err, and fails the run if the response has a corrupt value.
func (c *client) checkResponse(resp proto.Message, err error) error {
	if err == nil {
		if valueErr := checkValues(resp); valueErr != nil {
			c.Fail(fmt.Errorf("at %s, over %v: %w", c.conn.Address, c.conn.Kind, valueErr))
		}
	}
	return err
}

// abbreviateValues replaces long values in a message by a prefix and a hash, so that an operation
// history fits in memory. Equality and order are preserved.
func abbreviateValues[M proto.Message](message M) M {
	const kept = 16
	walk(message.ProtoReflect(), func(m protoreflect.Message) {
		f := m.Descriptor().Fields().ByName("value")
		if f == nil || f.Kind() != protoreflect.BytesKind {
			return
		}
		if v := m.Get(f).Bytes(); len(v) > 2*kept {
			sum := uint32(xxhash.Sum64(v))
			short := fmt.Appendf(bytes.Clone(v[:kept]), "(%d,%08x)", len(v), sum)
			m.Set(f, protoreflect.ValueOfBytes(short))
		}
	})
	return message
}

// walk visits a message and all nested messages.
func walk(m protoreflect.Message, visit func(protoreflect.Message)) {
	visit(m)
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil, f.IsMap():
		case f.IsList():
			for i := range v.List().Len() {
				walk(v.List().Get(i).Message(), visit)
			}
		default:
			walk(v.Message(), visit)
		}
		return true
	})
}
