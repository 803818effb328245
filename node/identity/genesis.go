package identity

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// DiskID identifies a member's storage from its creation until it is lost. It is never 0.
type DiskID uint64

// HistoryID identifies a sequence of committed entries. A bootstrap, a restore and a forced start
// each begin a new one. It is 0 for a cluster that began before data format 13.
type HistoryID uint64

// Base identifies the data that an uninitialized disk has: 0 if it is empty, and otherwise the
// first term of the restored backup, which follows from a hash of its data.
type Base uint64

// Founder is a bootstrapping member on a particular disk.
type Founder struct {
	Member port.MemberID
	Disk   DiskID
}

// Genesis is a bootstrap proposal, which begins a history. The zero value is none.
type Genesis struct {
	// Epoch orders competing proposals. It is at least 1. A sole founder has no competitor, so its
	// epoch records how the history began: see SingleMemberGenesis and ForcedGenesis.
	Epoch uint64
	Base  Base
	// Founders are the initial members, or a majority after a restore, sorted by id.
	Founders []Founder
}

// IsZero reports whether g is unset.
func (g Genesis) IsZero() bool { return g.Epoch == 0 }

// History returns the id of the history that g begins, or 0 if g is zero.
func (g Genesis) History() HistoryID {
	if g.IsZero() {
		return 0
	}
	var buf [128]byte
	return HistoryID(max(1, xxhash.Sum64(g.Append(buf[:0]))))
}

// DiskOf returns the disk with which a member is a founder, or 0.
func (g Genesis) DiskOf(member port.MemberID) DiskID {
	for _, f := range g.Founders {
		if f.Member == member {
			return f.Disk
		}
	}
	return 0
}

// compare orders proposals. The zero Genesis is the lowest.
func (g Genesis) compare(other Genesis) int {
	return cmp.Or(
		cmp.Compare(g.Epoch, other.Epoch),
		cmp.Compare(len(g.Founders), len(other.Founders)),
		slices.CompareFunc(g.Founders, other.Founders, compareFounders),
		cmp.Compare(g.Base, other.Base),
	)
}

func compareFounders(a, b Founder) int {
	return cmp.Or(cmp.Compare(a.Member, b.Member), cmp.Compare(a.Disk, b.Disk))
}

// Append appends g's encoding: epoch, base, and each founder's member and disk, as little-endian
// 64-bit numbers.
func (g Genesis) Append(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(b, g.Epoch)
	b = binary.LittleEndian.AppendUint64(b, uint64(g.Base))
	for _, f := range g.Founders {
		b = binary.LittleEndian.AppendUint64(b, uint64(f.Member))
		b = binary.LittleEndian.AppendUint64(b, uint64(f.Disk))
	}
	return b
}

var errMalformed = errors.New("malformed bootstrap record")

// DecodeGenesis decodes all of b, which Append has written.
func DecodeGenesis(b []byte) (Genesis, error) {
	const pair = 16
	if len(b) < pair || len(b)%pair != 0 {
		return Genesis{}, errMalformed
	}
	g := Genesis{
		Epoch: binary.LittleEndian.Uint64(b),
		Base:  Base(binary.LittleEndian.Uint64(b[8:])),
	}
	for b = b[pair:]; len(b) > 0; b = b[pair:] {
		g.Founders = append(g.Founders, Founder{
			Member: port.MemberID(binary.LittleEndian.Uint64(b)),
			Disk:   DiskID(binary.LittleEndian.Uint64(b[8:])),
		})
	}
	return g, nil
}

// Proposals returns the entries that follow the initial members or the restored state in every
// founder's log. They are committed from the start.
func (g Genesis) Proposals(initial []port.MemberID) []*logentry.Proposal {
	all := []*logentry.Proposal{{Raise: format.Admission}}
	for _, id := range slices.Sorted(slices.Values(initial)) {
		change := &logentry.MemberChange{
			Kind:   logentry.Bootstrap,
			Member: logentry.MemberInfo{ID: uint64(id), Disk: uint64(g.DiskOf(id))},
			By:     statemachine.MemberCaller,
		}
		all = append(all, logentry.NewChange(logentry.Origin{}, change, format.Admission))
	}
	return all
}

// Epochs of a genesis with one founder. Earlier builds use 1 for both.
const (
	epochAlone  = 2
	epochForced = 1 << 32 // plus the inherited Origin
)

// SingleMemberGenesis returns the genesis of a history that its only initial member bootstraps.
func SingleMemberGenesis(member port.MemberID, disk DiskID, base Base) Genesis {
	return Genesis{Epoch: epochAlone, Base: base, Founders: []Founder{{member, disk}}}
}

// ForcedGenesis returns the genesis of a history in which one member continues the log of another
// history, whose origin is given.
func ForcedGenesis(member port.MemberID, disk DiskID, origin Origin) Genesis {
	return Genesis{Epoch: epochForced + uint64(origin), Founders: []Founder{{member, disk}}}
}

// IsSingleMember reports whether a member has bootstrapped g by itself from an empty disk. Unlike a
// restore or a forced start, that can happen by accident.
func (g Genesis) IsSingleMember(member port.MemberID) bool {
	return g.Epoch == epochAlone && g.Base == 0 && len(g.Founders) == 1 && g.DiskOf(member) != 0
}

// Origin identifies the bootstrap or restore from which a history descends. Within one origin a
// member id is never reused, so a removal holds in all of its histories. Another bootstrap or
// restore derives the same ids from the flags again. Zero means unknown.
type Origin uint32

// legacyOrigin is that of all histories that began before data format 13.
const legacyOrigin Origin = 1

// Origin returns the origin of the history that g has begun.
func (g Genesis) Origin() Origin {
	sole := len(g.Founders) == 1
	switch {
	case g.IsZero():
		return legacyOrigin
	case sole && g.Epoch >= epochForced:
		return Origin(g.Epoch - epochForced)
	case sole && g.Epoch != epochAlone && g.Base == 0:
		return 0 // an earlier build may have forced it
	}
	return max(legacyOrigin+1, Origin(g.History()))
}
