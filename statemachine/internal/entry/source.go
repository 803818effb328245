package entry

import (
	"encoding/binary"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"

	"github.com/detcd/detcd/statemachine/internal/codec"
)

// Phase is where a shadow stands: node/follow/DESIGN.md. The numbers are on disk.
type Phase uint8

// The phases. A promotion goes through them in this order.
const (
	// NoShadow is a cluster that has never followed another one.
	NoShadow Phase = iota
	// Copying takes the source's snapshot, and catches up. The keys are not to be read.
	Copying
	// Shadowing applies the source's events.
	Shadowing
	// Thawing lifts the source's alarm, after a promotion was called off.
	Thawing
	// Freezing raises the source's alarm, takes the rest, and levels leases and users.
	Freezing
	// Frozen has all that the source has, and waits until its members are stopped.
	Frozen
	// Silent has found all of them stopped, and waits for the operator's word that they stay so.
	Silent
	// Confirmed has that word. The leader looks at the source once more.
	Confirmed
	// Promoted takes writes. It never follows again.
	Promoted
)

func (p Phase) String() string {
	return [...]string{"none", "copying", "following", "thawing", "freezing", "frozen", "silent",
		"confirmed", "promoted"}[p]
}

// Follows says whether writes belong to the source.
func (p Phase) Follows() bool { return p > NoShadow && p < Promoted }

// Promoting says whether a promotion is under way, and the source may be frozen.
func (p Phase) Promoting() bool { return p >= Freezing && p < Promoted }

// Source is the cluster that is followed, as the leader has last surveyed it.
type Source struct {
	Endpoints []string
	ClusterID uint64 // 0: none has answered yet
	Term      uint64 // the highest that was seen
	Members   []SourceMember
	// Alarmed says that it has a CORRUPT alarm that names no member, as a promotion's does.
	Alarmed bool
}

// SourceMember is one member of the source.
type SourceMember struct {
	ID   uint64
	Name string
	// Endpoint is the one of Source.Endpoints that leads to it; empty: none is known to.
	Endpoint string
}

// UsersMark tells one state of a cluster's users and roles from another. The zero value is none.
type UsersMark struct {
	Enabled  bool
	Revision uint64
}

// Equal says whether a survey has found nothing new.
func (s *Source) Equal(o *Source) bool {
	return s.ClusterID == o.ClusterID && s.Term == o.Term && s.Alarmed == o.Alarmed &&
		slices.Equal(s.Endpoints, o.Endpoints) && slices.Equal(s.Members, o.Members)
}

// Unwatched says of each member to which no endpoint leads that nobody could see it stop.
func (s *Source) Unwatched() (why []string) {
	for _, m := range s.Members {
		if m.Endpoint == "" {
			why = append(why, fmt.Sprintf("no endpoint is known for source member %x (%s), so "+
				"its stop could not be verified: add its client URL to --follow, or remove it "+
				"from the source", m.ID, m.Name))
		}
	}
	return why
}

func DecodePhase(d *codec.Decoder) Phase {
	p := Phase(d.Byte())
	if p > Promoted {
		d.Fail()
		return NoShadow
	}
	return p
}

func AppendSource(b []byte, s *Source) []byte {
	b = binary.AppendUvarint(codec.AppendStrings(b, s.Endpoints), s.ClusterID)
	b = codec.AppendBool(binary.AppendUvarint(b, s.Term), s.Alarmed)
	b = binary.AppendUvarint(b, uint64(len(s.Members)))
	for _, m := range s.Members {
		b = codec.AppendString(codec.AppendString(binary.AppendUvarint(b, m.ID), m.Name), m.Endpoint)
	}
	return b
}

func DecodeSource(d *codec.Decoder) Source {
	s := Source{Endpoints: d.Texts(), ClusterID: d.Uvarint(), Term: d.Uvarint(), Alarmed: d.Bool()}
	for range d.Count() {
		s.Members = append(s.Members, SourceMember{d.Uvarint(), d.Text(), d.Text()})
	}
	return s
}

func AppendUsersMark(b []byte, u UsersMark) []byte {
	return binary.AppendUvarint(codec.AppendBool(b, u.Enabled), u.Revision)
}

func DecodeUsersMark(d *codec.Decoder) UsersMark { return UsersMark{d.Bool(), d.Uvarint()} }

// ImportedAuth is who may do what. Whoever has proved to the other software who it is must do so again.
type ImportedAuth struct {
	Enabled  bool
	Revision uint64
	// TokenKey is what tokens will be signed with, where authentication is on. It must be a new one.
	TokenKey []byte
	Users    []*authpb.User
	Roles    []*authpb.Role
}
