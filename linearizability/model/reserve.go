package model

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// reserve is the number of bytes that may be stored despite a NOSPACE alarm. It is copied on write.
type reserve struct {
	member uint64 // the alarm's member
	bytes  int64
	grown  int64 // growth of keys and leases, in bytes
	// replaced are the overwritten versions that no compaction has refunded yet.
	replaced []replacedVersion
	// refundRevision is the revision up to which the next compaction refunds, if it reaches it.
	refundRevision int64
}

type replacedVersion struct{ revision, bytes int64 }

func (res *reserve) remaining() int64 {
	remaining := res.bytes - res.grown
	for _, old := range res.replaced {
		remaining -= old.bytes
	}
	return remaining
}

// Sizes in bytes, besides the encoded data.
const (
	versionBytes       = 32
	leasedKeyBytes     = 40 // per leased key, plus the key's length
	leaseBytes         = 64
	maxGrowthBytes     = 1024
	reserveFieldNumber = 1000 // the AlarmRequest field that holds the reserve
)

// ReserveBytes returns the reserve in bytes of a request that raises a NOSPACE alarm, or 0.
func ReserveBytes(r *pb.AlarmRequest) (bytes int64) {
	for rest := []byte(r.ProtoReflect().GetUnknown()); len(rest) > 0; {
		number, wireType, tagLen := protowire.ConsumeTag(rest)
		valueLen := protowire.ConsumeFieldValue(number, wireType, rest[tagLen:])
		if number == reserveFieldNumber {
			n, _ := protowire.ConsumeVarint(rest[tagLen:])
			bytes = int64(n)
		}
		rest = rest[tagLen+valueLen:]
	}
	return bytes
}

// addReserve records a raised alarm's reserve. An existing reserve is replaced only if it has more
// bytes left than the new one.
func (s *State) addReserve(r *pb.AlarmRequest) {
	bytes := ReserveBytes(r)
	i := slices.IndexFunc(s.reserves, func(res reserve) bool { return res.member == r.GetMemberID() })
	switch fresh := (reserve{member: r.GetMemberID(), bytes: bytes, refundRevision: s.revision}); {
	case bytes == 0:
	case i < 0:
		s.reserves = append(slices.Clone(s.reserves), fresh)
	case s.reserves[i].remaining() > bytes:
		s.reserves = slices.Clone(s.reserves)
		s.reserves[i] = fresh
	}
}

// removeReserve drops the reserve of a cleared alarm.
func (s *State) removeReserve(member uint64) {
	s.reserves = slices.DeleteFunc(slices.Clone(s.reserves), func(res reserve) bool { return res.member == member })
}

// alarmsHaveReserves reports whether each NOSPACE alarm has a reserve.
func (s *State) alarmsHaveReserves() bool {
	alarms := 0
	for _, a := range s.alarms {
		if a.GetAlarm() == pb.AlarmType_NOSPACE {
			alarms++
		}
	}
	return alarms == len(s.reserves)
}

// chargeReserves charges puts and new leases to every reserve. A put must update an existing key,
// and grow it by at most maxGrowthBytes. Error: rpctypes.ErrGRPCNoSpace.
func (s *State) chargeReserves(puts []*pb.PutRequest, leases int64) error {
	if len(s.reserves) == 0 || len(puts) == 0 && leases == 0 {
		return nil
	}
	grown, replaced := leases*leaseBytes, int64(0)
	for _, p := range puts {
		old := s.find(p.GetKey())
		if old == nil {
			return rpctypes.ErrGRPCNoSpace
		}
		updated := nextVersion(p, old, s.revision+1)
		growth := updated.storedBytes() - old.storedBytes()
		if growth > maxGrowthBytes {
			return rpctypes.ErrGRPCNoSpace
		}
		grown += growth
		replaced += int64(proto.Size(old.keyValue())) + versionBytes
	}
	reserves := slices.Clone(s.reserves)
	for i := range reserves {
		res := &reserves[i]
		if res.remaining() < grown+replaced {
			return rpctypes.ErrGRPCNoSpace
		}
		res.grown += grown
		res.replaced = append(slices.Clone(res.replaced), replacedVersion{s.revision + 1, replaced})
	}
	s.reserves = reserves
	return nil
}

// refundReserves refunds replaced versions after a compaction. A compaction to the latest revision
// refunds all. Any other refunds the versions replaced up to refundRevision, and only if it reaches
// that revision.
func (s *State) refundReserves(compacted int64) {
	reserves := slices.Clone(s.reserves)
	for i := range reserves {
		if res := &reserves[i]; compacted >= res.refundRevision {
			res.replaced = slices.DeleteFunc(slices.Clone(res.replaced), func(old replacedVersion) bool { return old.revision <= res.refundRevision || compacted == s.revision })
			res.refundRevision = s.revision
			if excess := res.remaining() - res.bytes; excess > 0 {
				res.grown += excess // the remainder never exceeds the reserve
			}
		}
	}
	s.reserves = reserves
}

// storedBytes returns the size of a key in this version.
func (v *version) storedBytes() int64 {
	bytes := int64(proto.Size(v.keyValue()))
	if v.Lease != 0 {
		bytes += leasedKeyBytes + int64(len(v.key))
	}
	return bytes
}
