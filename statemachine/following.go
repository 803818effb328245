package statemachine

import (
	"encoding/binary"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/statemachine/internal/codec"
	"github.com/detcd/detcd/statemachine/internal/entry"
)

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

// Following is how the cluster follows another one.
func (m *Machine) Following() *Following { return &m.following }

// Following is the machine's as of this view. The caller must not change it.
func (v *View) Following() *Following { return &v.following }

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
	b = entry.AppendSource(binary.AppendUvarint(b, f.Step), &f.Source)
	b = codec.AppendString(codec.AppendString(b, f.Stopped), f.Trouble)
	b = codec.AppendBool(binary.AppendVarint(binary.AppendVarint(b, f.Equal), f.EqualUnixMs), f.Compared)
	b = binary.AppendUvarint(entry.AppendUsersMark(b, f.Users), f.LastHash)
	return binary.AppendUvarint(codec.AppendBool(binary.AppendVarint(b, f.Final), f.Forced), f.TermOffset)
}

func decodeFollowing(d *codec.Decoder) Following {
	phase := entry.DecodePhase(d)
	if phase == NoShadow {
		return Following{}
	}
	return Following{Phase: phase, Step: d.Uvarint(), Source: entry.DecodeSource(d), Stopped: d.Text(),
		Trouble: d.Text(), Equal: d.Varint(), EqualUnixMs: d.Varint(), Compared: d.Bool(),
		Users: entry.DecodeUsersMark(d), LastHash: d.Uvarint(), Final: d.Varint(), Forced: d.Bool(),
		TermOffset: d.Uvarint()}
}
