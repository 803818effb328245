package statemachine

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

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

// Following is what a shadow knows of its source and of its promotion. Its lists are never changed
// in place. It is zero for a cluster that is no shadow.
type Following struct {
	Phase Phase
	// Step counts the changes of the phase. What was found out in one step is void in the next.
	Step   uint64
	Source Source
	// Stopped says why the shadow follows no more; empty: it does.
	Stopped string
	// Trouble is what keeps the leader from going on, and may pass.
	Trouble string
	// Equal is the last revision at which the hashes were equal, and EqualUnixMs when that was
	// found. Compared says that this was during the present promotion.
	Equal, EqualUnixMs int64
	Compared           bool
	// Users is how the source's users and roles stood when they were copied.
	Users UsersMark
	// LastHash is the ChangesHash of the newest revision.
	LastHash uint64
	// Final is the source's last revision, from Frozen on; after a forced promotion, the last one
	// that has come.
	Final  int64
	Forced bool
	// TermOffset is what clients are shown more than raft's term, after a promotion.
	TermOffset uint64
	Promotion  Promotion
}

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

// Following is how the cluster follows another one.
func (m *Machine) Following() *Following { return &m.following }

// Following is the machine's as of this view. The caller must not change it.
func (v *View) Following() *Following { return &v.following }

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

// Obstacles are what keeps a promotion from beginning, each with what to do.
func (f *Following) Obstacles() (why []string) {
	switch {
	case f.Stopped != "":
		return []string{"the shadow has stopped following: " + f.Stopped}
	case f.Phase == Copying:
		return []string{"the source's data is still being copied: wait"}
	case f.Phase == Thawing: // what lifts the alarm may still be on its way
		return []string{"a promotion is being aborted: wait until the source is running and thawed"}
	case f.Phase == Shadowing && f.Source.Alarmed:
		why = append(why, "the source has a CORRUPT alarm: repair the source, or, if a "+
			"promotion left the alarm, run `detcdctl follow abort`")
	}
	if f.Phase == Shadowing && f.Promotion.Preflight != "" {
		why = append(why, strings.Split(f.Promotion.Preflight, "\n")...)
	}
	return append(why, f.Source.Unwatched()...)
}

// RefusesWrites is the answer to a write while Phase.Follows. It has had no effect.
func (f *Following) RefusesWrites() error {
	return status.Errorf(codes.FailedPrecondition, "detcd: this cluster is a shadow, and does "+
		"not accept writes: send them to %s", strings.Join(f.Source.Endpoints, ","))
}

func (f *Following) append(b []byte) []byte {
	if b = append(b, byte(f.Phase)); f.Phase == NoShadow {
		return b
	}
	b = f.Source.append(binary.AppendUvarint(b, f.Step))
	b = codec.AppendString(codec.AppendString(b, f.Stopped), f.Trouble)
	b = codec.AppendBool(binary.AppendVarint(binary.AppendVarint(b, f.Equal), f.EqualUnixMs), f.Compared)
	b = binary.AppendUvarint(f.Users.append(b), f.LastHash)
	return binary.AppendUvarint(codec.AppendBool(binary.AppendVarint(b, f.Final), f.Forced), f.TermOffset)
}

func decodeFollowing(d *codec.Decoder) Following {
	phase := decodePhase(d)
	if phase == NoShadow {
		return Following{}
	}
	return Following{Phase: phase, Step: d.Uvarint(), Source: decodeSource(d), Stopped: d.Text(),
		Trouble: d.Text(), Equal: d.Varint(), EqualUnixMs: d.Varint(), Compared: d.Bool(),
		Users: decodeUsersMark(d), LastHash: d.Uvarint(), Final: d.Varint(), Forced: d.Bool(),
		TermOffset: d.Uvarint()}
}

func decodePhase(d *codec.Decoder) Phase {
	p := Phase(d.Byte())
	if p > Promoted {
		d.Fail()
		return NoShadow
	}
	return p
}

func (s *Source) append(b []byte) []byte {
	b = binary.AppendUvarint(codec.AppendStrings(b, s.Endpoints), s.ClusterID)
	b = codec.AppendBool(binary.AppendUvarint(b, s.Term), s.Alarmed)
	b = binary.AppendUvarint(b, uint64(len(s.Members)))
	for _, m := range s.Members {
		b = codec.AppendString(codec.AppendString(binary.AppendUvarint(b, m.ID), m.Name), m.Endpoint)
	}
	return b
}

func decodeSource(d *codec.Decoder) Source {
	s := Source{Endpoints: d.Texts(), ClusterID: d.Uvarint(), Term: d.Uvarint(), Alarmed: d.Bool()}
	for range d.Count() {
		s.Members = append(s.Members, SourceMember{d.Uvarint(), d.Text(), d.Text()})
	}
	return s
}

func (u UsersMark) append(b []byte) []byte {
	return binary.AppendUvarint(codec.AppendBool(b, u.Enabled), u.Revision)
}

func decodeUsersMark(d *codec.Decoder) UsersMark { return UsersMark{d.Bool(), d.Uvarint()} }
