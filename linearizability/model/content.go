package model

import (
	"bytes"
	"cmp"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Content is one version of a key, without the key. Package search shares it and its rules.
type Content struct {
	Value []byte
	// Create and Mod are revisions. Count is the API's version: 1 for a new key, 0 for a deletion.
	Create, Mod, Count, Lease int64
}

// AfterPut returns the content that a put leaves at a revision. old is nil for a missing key.
func AfterPut(r *pb.PutRequest, old *Content, revision int64) Content {
	v := Content{Value: r.GetValue(), Lease: r.GetLease(), Create: revision, Mod: revision, Count: 1}
	if old != nil {
		v.Create = old.Create
		v.Count = old.Count + 1
		if r.GetIgnoreValue() {
			v.Value = old.Value
		}
		if r.GetIgnoreLease() {
			v.Lease = old.Lease
		}
	}
	return v
}

// Satisfies reports whether a compare holds for this content.
func (v *Content) Satisfies(c *pb.Compare) bool {
	var order int
	switch c.GetTarget() {
	case pb.Compare_VALUE:
		order = bytes.Compare(v.Value, c.GetValue())
	case pb.Compare_CREATE:
		order = cmp.Compare(v.Create, c.GetCreateRevision())
	case pb.Compare_MOD:
		order = cmp.Compare(v.Mod, c.GetModRevision())
	case pb.Compare_VERSION:
		order = cmp.Compare(v.Count, c.GetVersion())
	case pb.Compare_LEASE:
		order = cmp.Compare(v.Lease, c.GetLease())
	}
	switch c.GetResult() {
	case pb.Compare_EQUAL:
		return order == 0
	case pb.Compare_NOT_EQUAL:
		return order != 0
	case pb.Compare_GREATER:
		return order > 0
	case pb.Compare_LESS:
		return order < 0
	}
	// In etcd, an unknown operator always holds.
	return true
}
