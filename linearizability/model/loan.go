package model

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// reserve is what may be stored although an alarm for space is up: so many bytes in all. It is never
// changed once made.
type reserve struct {
	member uint64 // whose alarm it is
	bytes  int64
	grown  int64 // by how much the keys and leases have become larger
	// replaced is what updates have taken the place of, and no compaction has given back.
	replaced []replacedVersion
	// refundRevision is the revision up to which the next compaction gives back, if it reaches as far.
	refundRevision int64
}

type replacedVersion struct{ revision, bytes int64 }

func (res *reserve) remaining() int64 {
	remaining := res.bytes - res.grown
	for _, f := range res.replaced {
		remaining -= f.bytes
	}
	return remaining
}

// Sizes of things beside their encoding, in bytes.
const (
	versionBytes       = 32
	leasedKeyBytes     = 40 // of a key on a lease, beside the key's name
	leaseBytes         = 64
	maxGrowthBytes     = 1024
	reserveFieldNumber = 1000 // of the field of an AlarmRequest that names the loan
)

// Lent is how many bytes may be stored under an alarm for space, as the request says that raises it; 0: none.
func Lent(r *pb.AlarmRequest) (bytes int64) {
	for rest := []byte(r.ProtoReflect().GetUnknown()); len(rest) > 0; {
		number, kind, value := protowire.ConsumeTag(rest)
		end := protowire.ConsumeFieldValue(number, kind, rest[value:])
		if number == reserveFieldNumber {
			n, _ := protowire.ConsumeVarint(rest[value:])
			bytes = int64(n)
		}
		rest = rest[value+end:]
	}
	return bytes
}

// addReserve takes the loan that comes with an alarm. One that is up gets another one only if that is
// less than what is left.
func (s *State) addReserve(r *pb.AlarmRequest) {
	bytes := Lent(r)
	at := slices.IndexFunc(s.reserves, func(res reserve) bool { return res.member == r.GetMemberID() })
	switch fresh := (reserve{member: r.GetMemberID(), bytes: bytes, refundRevision: s.revision}); {
	case bytes == 0:
	case at < 0:
		s.reserves = append(slices.Clone(s.reserves), fresh)
	case s.reserves[at].remaining() > bytes:
		s.reserves = slices.Clone(s.reserves)
		s.reserves[at] = fresh
	}
}

// removeReserve ends the loan of an alarm that has ended.
func (s *State) removeReserve(member uint64) {
	s.reserves = slices.DeleteFunc(slices.Clone(s.reserves), func(res reserve) bool { return res.member == member })
}

// alarmsHaveReserves says whether each alarm for space has a loan.
func (s *State) alarmsHaveReserves() bool {
	alarms := 0
	for _, a := range s.alarms {
		if a.GetAlarm() == pb.AlarmType_NOSPACE {
			alarms++
		}
	}
	return alarms == len(s.reserves)
}

// chargeReserves has the loans of all alarms bear what puts and new leases store. The puts must change keys
// that are there, and may hardly make them larger. Error: rpctypes.ErrGRPCNoSpace.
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

// refundReserves has a compaction give back what updates have replaced: all, if it goes to the newest
// revision; else what was replaced before the last one that did so.
func (s *State) refundReserves(compacted int64) {
	reserves := slices.Clone(s.reserves)
	for i := range reserves {
		if res := &reserves[i]; compacted >= res.refundRevision {
			res.replaced = slices.DeleteFunc(slices.Clone(res.replaced), func(f replacedVersion) bool { return f.revision <= res.refundRevision || compacted == s.revision })
			res.refundRevision = s.revision
			if excess := res.remaining() - res.bytes; excess > 0 {
				res.grown += excess // no more is lent than there was
			}
		}
	}
	s.reserves = reserves
}

// storedBytes is what a key takes as it is in a version.
func (v *version) storedBytes() int64 {
	bytes := int64(proto.Size(v.keyValue()))
	if v.lease != 0 {
		bytes += leasedKeyBytes + int64(len(v.key))
	}
	return bytes
}
