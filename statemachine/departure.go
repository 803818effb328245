package statemachine

import (
	"encoding/binary"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"

	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/internal/codec"
	"github.com/detcd/detcd/statemachine/internal/entry"
)

// A removed member is departing until its farewell is applied: a request that publishes its
// attributes, and changes nothing else. Until then its vote may be needed (node/departures.go). That
// is part of the state, so that a member knows it from a snapshot as it does from the log.

// Departing returns the members that are departing, in the order of their removals. The caller must
// not change the list.
func (m *Machine) Departing() []MemberInfo { return m.departing }

// Farewell returns the request that ends a member's departure.
func Farewell(id MemberID) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
		Member_ID: id, MemberAttributes: &membershippb.Attributes{}}}
}

func (h *head) beginDeparture(one MemberInfo) {
	h.departing = append(slices.Clip(h.departing), MemberInfo{ID: one.ID, PeerURLs: one.PeerURLs})
}

func (h *head) endDeparture(id MemberID) {
	h.departing = slices.DeleteFunc(slices.Clone(h.departing), func(o MemberInfo) bool { return o.ID == id })
}

// appendDeparting appends what format versions before Departures have no place for.
func (h *head) appendDeparting(b []byte) []byte {
	if h.format.Parts().State < format.Departures {
		return b
	}
	b = binary.AppendUvarint(b, uint64(len(h.departing)))
	for _, one := range h.departing {
		b = entry.AppendMember(b, one)
	}
	return b
}

func decodeDeparting(d *codec.Decoder) (list []MemberInfo) {
	for range d.Count() {
		list = append(list, entry.DecodeMember(d))
	}
	return list
}
