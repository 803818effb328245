package store

import (
	"errors"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/detcd/detcd/statemachine/pbfield"
)

// Field numbers of mvccpb.KeyValue.
const keyField, createField, modField, versionField, valueField, leaseField = 1, 2, 3, 4, 5, 6

// createTag is the byte that follows the key, except in a tombstone.
const createTag = createField<<3 | byte(protowire.VarintType)

// KeyValue has the fields of an mvccpb.KeyValue. A tombstone has only Key and Mod, as in etcd's
// events.
type KeyValue struct {
	Key, Value                 []byte
	Create, Mod, Number, Lease int64 // Number is etcd's "version": 1 at creation; 0 means deleted
}

// Size returns the size of the encoding.
func (v *KeyValue) Size() int {
	return pbfield.BytesSize(len(v.Key)) + pbfield.IntSize(v.Create) + pbfield.IntSize(v.Mod) + pbfield.IntSize(v.Number) +
		pbfield.BytesSize(len(v.Value)) + pbfield.IntSize(v.Lease)
}

// Append encodes the fields exactly as proto.Marshal does: ascending, zero values left out.
func (v *KeyValue) Append(b []byte) []byte {
	b = pbfield.AppendBytes(b, keyField, v.Key)
	b = pbfield.AppendInt(b, createField, v.Create)
	b = pbfield.AppendInt(b, modField, v.Mod)
	b = pbfield.AppendInt(b, versionField, v.Number)
	b = pbfield.AppendBytes(b, valueField, v.Value)
	return pbfield.AppendInt(b, leaseField, v.Lease)
}

// Message returns the key-value as a protobuf message, which shares its bytes.
func (v *KeyValue) Message() *mvccpb.KeyValue {
	return &mvccpb.KeyValue{
		Key: v.Key, CreateRevision: v.Create, ModRevision: v.Mod, Version: v.Number, Value: v.Value, Lease: v.Lease,
	}
}

// fieldReader reads fields in the order of Append. A missing field is zero.
type fieldReader struct {
	b         []byte
	malformed bool
}

func (r *fieldReader) bytes(field byte) []byte {
	if len(r.b) == 0 || r.b[0] != field<<3|byte(protowire.BytesType) {
		return nil
	}
	v, n := protowire.ConsumeBytes(r.b[1:])
	if n < 0 {
		r.malformed = true
		r.b = nil
		return nil
	}
	r.b = r.b[1+n:]
	return v[:len(v):len(v)]
}

func (r *fieldReader) int(field byte) int64 {
	if len(r.b) == 0 || r.b[0] != field<<3|byte(protowire.VarintType) {
		return 0
	}
	v, n := protowire.ConsumeVarint(r.b[1:])
	if n < 0 {
		r.malformed = true
		r.b = nil
		return 0
	}
	r.b = r.b[1+n:]
	return int64(v)
}

// ReadKeyValue decodes the output of Append. It shares kv's memory.
func ReadKeyValue(kv []byte) KeyValue {
	r := fieldReader{b: kv}
	return r.keyValue()
}

func (r *fieldReader) keyValue() KeyValue {
	return KeyValue{
		Key: r.bytes(keyField), Create: r.int(createField), Mod: r.int(modField), Number: r.int(versionField), Value: r.bytes(valueField), Lease: r.int(leaseField),
	}
}

var errMalformedKeyValue = errors.New("the key-value can't be read")

// CheckKeyValue is like ReadKeyValue for untrusted input. It rejects bytes that Append would not
// have written.
func CheckKeyValue(kv []byte) (KeyValue, error) {
	r := fieldReader{b: kv}
	fields := r.keyValue()
	if r.malformed || len(r.b) > 0 || len(fields.Key) == 0 || fields.Mod < 1 || fields.Size() != len(kv) {
		return KeyValue{}, errMalformedKeyValue
	}
	return fields, nil
}
