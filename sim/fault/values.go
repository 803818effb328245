package fault

import (
	"slices"

	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// mayDamage says whether a file beside the log may be damaged. Values may where enough others have all
// of them.
func mayDamage(s *cluster.Seat, file string) bool {
	if !check.IsValueFile(file) {
		return true
	}
	may := check.LacksValues(s) || lacking(s.Cluster, s)+1 <= (len(s.Cluster.Voters())-1)/2
	s.ValuesDamaged = s.ValuesDamaged || may
	return may
}

// lacking counts the members, apart from one, that may lack a value that was promised.
func lacking(r *cluster.Cluster, but *cluster.Seat) (n int) {
	voters := r.Voters()
	for _, s := range r.Seats {
		if s != but && !s.Removed && (check.LacksValues(s) || slices.Contains(voters, s) && (s.Unready() || s.LacksUpTo > 0)) {
			n++
		}
	}
	return n
}

// keepValues is called when a member has lost what it had, or is a member no more. Where too few are
// left who have all values, the disks give back what was written.
func keepValues(r *cluster.Cluster) {
	if lacking(r, nil) > (len(r.Voters())-1)/2 {
		MendValues(r)
	}
}

// MendValues has all disks give back all values as they were written.
func MendValues(r *cluster.Cluster) {
	for _, s := range r.Seats {
		if check.LacksValues(s) {
			r.Story.Say("the disk of %s gives back all values again", s.Name)
			s.Host.Disk("snap").Direct()
			s.Host.Disk("snap").Mend(func(d world.Defect) bool { return check.IsValueFile(d.File) })
		}
	}
}

// HurtValue damages a place at which the member has a value.
func HurtValue(s *cluster.Seat, chance *prng.Source) {
	v := s.Process.Member.AcquireView()
	defer v.Release()
	spoil, bit := chance.Permille(400), byte(1)<<chance.Intn(8)
	all := check.Pieces(s, v)
	if len(all) == 0 {
		return
	}
	p := all[chance.Intn(len(all))]
	file, off := values.Name(p.File), p.Offset+chance.Between(0, int64(p.Bytes)-1)
	s.Cluster.Story.Say("a value is damaged on a disk of %s, in %s at %d (unreadable: %v)", s.Name, file, off, spoil)
	s.ValuesDamaged = true
	if spoil {
		s.Host.Disk("snap").Spoil(file, off)
	} else {
		s.Host.Disk("snap").Rot(file, off, bit)
	}
}
