package sim

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// Large values lie in files beside the snapshots. Once the log has given up an entry, such a file is
// all that a member has of the value. A member that finds one damaged gets it from another member.
// So a run damages values on a minority only, and never where the others may lack them.

// valueFiles is how the names of these files begin.
const valueFiles = "values-"

func isValueFile(name string) bool { return strings.HasPrefix(name, valueFiles) }

// mendWithin is how long after the last fault a value that is damaged on one member's disk must be
// there again. Others are asked in turns, and some of them start at that time.
const mendWithin = 30 * time.Second

// hurt says whether values on the seat's disk are damaged, or the next one will be.
func (s *seat) hurt() bool {
	disk := s.host.Disk("snap")
	return disk.Misdirects(valueFiles) ||
		slices.ContainsFunc(disk.Defects(), func(d world.Defect) bool { return isValueFile(d.File) })
}

// mayDamage says whether a file beside the log may be damaged. Values may where enough others have all
// of them.
func (s *seat) mayDamage(file string) bool {
	if !isValueFile(file) {
		return true
	}
	may := s.hurt() || s.run.lacking(s)+1 <= (len(s.run.voters())-1)/2
	s.spoilt = s.spoilt || may
	return may
}

// lacking counts the members, apart from one, that may lack a value that was promised.
func (r *Run) lacking(but *seat) (n int) {
	voters := r.voters()
	for _, s := range r.seats {
		if s != but && !s.removed && (s.hurt() || slices.Contains(voters, s) && (s.unready() || s.lost > 0)) {
			n++
		}
	}
	return n
}

// keepValues is called when a member has lost what it had, or is a member no more. Where too few are
// left who have all values, the disks give back what was written.
func (r *Run) keepValues() {
	if r.lacking(nil) > (len(r.voters())-1)/2 {
		r.mendValues()
	}
}

// mendValues has all disks give back all values as they were written.
func (r *Run) mendValues() {
	for _, s := range r.seats {
		if s.hurt() {
			r.story.say("the disk of %s gives back all values again", s.name)
			s.host.Disk("snap").Direct()
			s.host.Disk("snap").Mend(func(d world.Defect) bool { return isValueFile(d.File) })
		}
	}
}

// readsValues has all members read their values, as a scrub does. What is damaged must come from the
// other members.
func (r *Run) readsValues(when string) {
	if !slices.ContainsFunc(r.present(), func(s *seat) bool { return len(s.valueFiles()) > 0 }) {
		return
	}
	for until := r.world.Now() + mendWithin; r.failure == nil; r.advance(r.world.Now()+time.Second, nil) {
		s, err := r.unreadValue()
		if err == nil {
			return
		}
		if r.world.Now() >= until {
			r.fail(&Failure{Promise: "a damaged value comes from another member", Story: fmt.Sprintf("%s: after %v, %s still lacks a value: %v", when, mendWithin, s.name, err)})
		}
	}
}

// ageWithin is how long after the last fault old history must have left the memory. A member that
// has found no room on its disk waits 10 s.
const ageWithin = 15 * time.Second

// historyAges holds all members to their bound for history in memory.
func (r *Run) historyAges(when string) {
	most := r.setup.Node.Limits.HistoryBytes
	for until := r.world.Now() + ageWithin; most > 0 && r.failure == nil; {
		present := r.present()
		i := slices.IndexFunc(present, func(s *seat) bool {
			v := s.now.member.AcquireView()
			defer v.Release()
			return v.Format() >= format.ValueFiles && s.now.member.History() > most
		})
		if i < 0 {
			return
		}
		if s := present[i]; r.world.Now() >= until {
			r.fail(&Failure{Promise: "old history leaves the memory", Story: fmt.Sprintf(
				"%s: after %v, history takes %d bytes of %s's memory, and may take %d",
				when, ageWithin, s.now.member.History(), s.name, most)})
		}
		r.advance(r.world.Now()+time.Second, nil)
	}
}

// unreadValue returns a member that can't read one of its values, and why.
func (r *Run) unreadValue() (lacks *seat, unread error) {
	for _, s := range r.present() {
		v := s.now.member.AcquireView()
		v.CheckValues(0, math.MaxInt64) // it tells the member of all that is damaged
		all := v.Stored()
		for _, ok, err := all.Next(); ok || err != nil; _, ok, err = all.Next() {
			if err != nil {
				lacks, unread = s, err
			}
		}
		v.Release()
	}
	return lacks, unread
}

// isUnread says whether a member has answered that it can't read a value, and holds it to that.
func (r *Run) isUnread(s *seat, err error) bool {
	var unread *statemachine.ValueError
	if !errors.As(err, &unread) {
		return false
	}
	if !s.spoilt {
		r.fail(&Failure{Promise: "damage is real", Story: fmt.Sprintf("%s says that it can't read a value, and its disk gives back all that was written: %v", s.name, err)})
	}
	return true
}

// pieces are where the values lie that a view leads to.
func (s *seat) pieces(v *statemachine.View) (all []statemachine.Piece) {
	for _, f := range s.valueFiles() {
		for _, p := range v.Pieces(f.Number) {
			all = append(all, p.Piece)
		}
	}
	return all
}

// plain returns the key-value that lies in a place; nil where it was made smaller.
func (s *seat) plain(p statemachine.Piece) *mvccpb.KeyValue {
	const (
		head  = 9 // of a frame, see package values
		plain = 2 // the kind of a frame, at the end of that
	)
	f, err := s.host.Disk("snap").Open(values.Name(p.File))
	if err != nil {
		return nil
	}
	frame, kv := make([]byte, p.Bytes), &mvccpb.KeyValue{}
	if _, err := f.ReadAt(frame, p.Offset); err != nil || frame[head-1] != plain || proto.Unmarshal(frame[head:], kv) != nil {
		return nil
	}
	return kv
}

// needs says whether a member needs one of the places that have defects, or its last snapshot has nothing
// but such a place for a value that the member still has.
func (s *seat) needs(all []world.Defect) bool {
	if s.now == nil {
		return true
	}
	v := s.now.member.AcquireView()
	defer v.Release()
	if s.overlap(v, all) {
		return true
	}
	disk := s.host.Disk("snap")
	about, err := wal.Verify(s.host.Disk("wal"))
	if err != nil || about.Snapshot.Index == 0 {
		return err != nil
	}
	files, err := values.Open(disk, about.Identity, values.Options{})
	if err != nil {
		return true
	}
	machine, _, err := snapshot.LoadWith(disk, about.Snapshot, format.Newest, statemachine.Outside{From: 1, Files: files})
	if err != nil {
		return true
	}
	saved := machine.Published().Stored()
	for _, ok, err := saved.Next(); ok || err != nil; _, ok, err = saved.Next() {
		var unread *statemachine.ValueError
		if errors.As(err, &unread) {
			if kv, _ := v.ValueAt(unread.Key, unread.Revision); kv != nil {
				return true
			}
		}
	}
	return false
}

func (s *seat) overlap(v *statemachine.View, all []world.Defect) bool {
	return slices.ContainsFunc(s.pieces(v), func(p statemachine.Piece) bool {
		return slices.ContainsFunc(all, func(d world.Defect) bool {
			return d.File == values.Name(p.File) && d.Off < p.Offset+int64(p.Bytes) && p.Offset < d.Off+d.Size
		})
	})
}

// hurtValue damages a place at which the member has a value.
func (s *seat) hurtValue(chance *prng.Source) {
	v := s.now.member.AcquireView()
	defer v.Release()
	spoil, bit := chance.Permille(400), byte(1)<<chance.Intn(8)
	all := s.pieces(v)
	if len(all) == 0 {
		return
	}
	p := all[chance.Intn(len(all))]
	file, off := values.Name(p.File), p.Offset+chance.Between(0, int64(p.Bytes)-1)
	s.run.story.say("a value is damaged on a disk of %s, in %s at %d (unreadable: %v)", s.name, file, off, spoil)
	s.spoilt = true
	if spoil {
		s.host.Disk("snap").Spoil(file, off)
	} else {
		s.host.Disk("snap").Rot(file, off, bit)
	}
}
