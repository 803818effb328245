package main

import (
	"bytes"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// namespace is the key prefix to which clients are confined. It finds keys by their fields' names,
// which all services share, so that no kind of message is missed.
type namespace string

var errSnapshot = status.Error(codes.PermissionDenied,
	"detcd: a snapshot has keys outside the proxy's --namespace; take it from a member")

// enter adds the prefix to the keys of a request.
func (n namespace) enter(request proto.Message) error {
	if _, ok := request.(*pb.SnapshotRequest); ok {
		return errSnapshot
	}
	for _, part := range appendParts(nil, request.ProtoReflect()) {
		_, isWatch := part.Interface().(*pb.WatchCreateRequest)
		if key, ok := bytesField(part, "key"); ok && len(key) == 0 && !isWatch {
			return rpctypes.ErrGRPCEmptyKey // the member would not notice
		}
		editField(part, "key", n.add)
		editField(part, "name", n.add) // of a lock or election
		editField(part, "range_end", n.addToEnd)
	}
	return nil
}

// leave removes the prefix from the keys of a response.
func (n namespace) leave(response proto.Message) {
	if lease, ok := response.(*pb.LeaseTimeToLiveResponse); ok {
		var inside [][]byte // a lease may also have keys elsewhere
		for _, key := range lease.Keys {
			if rest, ok := bytes.CutPrefix(key, []byte(n)); ok {
				inside = append(inside, rest)
			}
		}
		lease.Keys = inside
	}
	for _, part := range appendParts(nil, response.ProtoReflect()) {
		editField(part, "key", n.remove)
		editField(part, "name", n.remove)
	}
}

func (n namespace) add(key []byte) []byte    { return append([]byte(n), key...) }
func (n namespace) remove(key []byte) []byte { return bytes.TrimPrefix(key, []byte(n)) }

func (n namespace) addToEnd(end []byte) []byte {
	switch string(end) {
	case "": // a single key
		return nil
	case "\x00": // all later keys
		return []byte(clientv3.GetPrefixRangeEnd(string(n)))
	}
	return n.add(end)
}

// bytesField returns the value of a field of type bytes. ok is false if m's type has none.
func bytesField(m protoreflect.Message, name protoreflect.Name) (value []byte, ok bool) {
	field := m.Descriptor().Fields().ByName(name)
	if field == nil || field.Kind() != protoreflect.BytesKind {
		return nil, false
	}
	return m.Get(field).Bytes(), true
}

func editField(m protoreflect.Message, name protoreflect.Name, edit func([]byte) []byte) {
	if value, ok := bytesField(m, name); ok {
		m.Set(m.Descriptor().Fields().ByName(name), protoreflect.ValueOfBytes(edit(value)))
	}
}
