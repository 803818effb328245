package explain

import (
	"fmt"
	"sort"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/story"
)

// standing is what a member was from a time on, as a story remembers it.
type standing struct {
	at         time.Duration
	life       int
	up, paused bool
	slowness   int // of its disks, in percent
	// deafTo and unheardBy are the members to which links are cut, as bits by their seats.
	deafTo, unheardBy uint64

	role             node.Role
	term             uint64
	leader           port.MemberID
	commit, applied  uint64
	format           int
	proposals, reads int // that wait
}

// heard is a message that came from the member of a seat.
type heard struct {
	at   time.Duration
	from int
}

// observe notes what has changed for the members since the last event.
func (r *Narrator) observe() {
	for len(r.members) < len(r.Seats) {
		r.members, r.heard = append(r.members, nil), append(r.heard, nil)
	}
	for i, s := range r.Seats {
		var last standing
		if n := len(r.members[i]); n > 0 {
			last = r.members[i][n-1]
		}
		now := last
		now.life, now.up, now.paused, now.slowness = s.Starts, s.Process != nil, s.Host.Paused(), s.Host.Slowness()
		now.deafTo, now.unheardBy = 0, 0
		for j, o := range r.Seats {
			if r.World.Net().Blocked(o.Host, s.Host) {
				now.deafTo |= 1 << j
			}
			if r.World.Net().Blocked(s.Host, o.Host) {
				now.unheardBy |= 1 << j
			}
		}
		if s.Process != nil && (r.World.Acting() == s.Host || now.life != last.life || !last.up) {
			st := s.Process.Member.Status()
			now.role, now.term, now.leader, now.commit, now.applied = st.Role, st.Term, st.Leader, st.Committed, st.Applied
			now.proposals, now.reads, now.format = st.PendingProposals, st.PendingReads, int(st.Format)
			tellLeaseTimes(s.Process)
		}
		if now.at = last.at; now != last || len(r.members[i]) == 0 {
			now.at = r.World.Now()
			r.members[i] = append(r.members[i], now)
		}
	}
}

// standingAt returns what a member was at a time, and since when it was neither started nor stopped, held still nor let go.
func (r *Narrator) standingAt(seat int, at time.Duration) (now standing, since time.Duration) {
	all := r.members[seat]
	n := sort.Search(len(all), func(i int) bool { return all[i].at > at })
	if n == 0 {
		return standing{}, 0
	}
	now, since = all[n-1], all[n-1].at
	for i := n - 1; i >= 0 && all[i].up == now.up && all[i].paused == now.paused && all[i].life == now.life; i-- {
		since = all[i].at
	}
	return now, since
}

// tellStandings writes a line for each member: what it was at a time.
func (r *Narrator) tellStandings(b *strings.Builder, at time.Duration) {
	if len(r.members) < len(r.Seats) {
		return
	}
	mixed := false
	for i := range r.Seats {
		one, _ := r.standingAt(i, at)
		other, _ := r.standingAt(0, at)
		mixed = mixed || one.format != other.format
	}
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "  \trole\tterm\tfollows\tcommitted\tapplied\tlast heard\tbeside\n")
	for i, s := range r.Seats {
		now, since := r.standingAt(i, at)
		beside := r.beside(now, at-since)
		if s.Reads != 0 {
			beside = append(beside, "of the older build")
		}
		if mixed && now.life > 0 {
			beside = append(beside, fmt.Sprintf("format version %d", now.format))
		}
		if !now.up {
			fmt.Fprintf(w, "  %s\tdown\t\t\t\t\t\t%s\n", s.Name, strings.Join(beside, "; "))
			continue
		}
		fmt.Fprintf(w, "  %s\t%v\t%d\t%s\t%d\t%d\t%s\t%s\n", s.Name, now.role, now.term, r.NameOf(now.leader), now.commit, now.applied,
			r.lastHeard(i, at), strings.Join(beside, "; "))
	}
	w.Flush() // into memory
}

// beside says what else is to be known of a member that has been as it is for some time.
func (r *Narrator) beside(now standing, lasted time.Duration) (notes []string) {
	if now.life == 0 {
		return []string{"has not started yet"}
	}
	for_ := "for " + story.Brief(lasted)
	switch {
	case !now.up:
		notes = append(notes, for_)
	case now.paused:
		notes = append(notes, "held still "+for_)
	default:
		notes = append(notes, fmt.Sprintf("life %d %s", now.life, for_))
	}
	if names := r.seatNames(now.deafTo); names != "" {
		notes = append(notes, "can't hear "+names)
	}
	if names := r.seatNames(now.unheardBy); names != "" {
		notes = append(notes, "not heard by "+names)
	}
	if now.up && now.slowness != 100 {
		notes = append(notes, fmt.Sprintf("disks %d times slower", now.slowness/100))
	}
	if now.up && now.proposals+now.reads > 0 {
		notes = append(notes, fmt.Sprintf("%d proposals and %d reads wait in it", now.proposals, now.reads))
	}
	return notes
}

func (r *Narrator) seatNames(bits uint64) string {
	var names []string
	for i, s := range r.Seats {
		if bits&(1<<i) != 0 {
			names = append(names, s.Name)
		}
	}
	return strings.Join(names, " ")
}

// lastHeard says how long ago a member had heard each of the others.
func (r *Narrator) lastHeard(seat int, at time.Duration) string {
	var texts []string
	for _, s := range r.Seats {
		if when, known := r.lastCame(s, r.Seats[seat], at); known {
			texts = append(texts, s.Name+" "+story.Brief(at-when)+" ago")
		}
	}
	if len(texts) == 0 {
		return "nobody"
	}
	return strings.Join(texts, ", ")
}

// hears notes that a message came.
func (r *Narrator) hears(s *cluster.Seat, from port.MemberID) {
	for _, o := range r.Seats {
		if at := s.Host.Index(); o.Peer.ID == from && at < len(r.heard) {
			r.heard[at] = append(r.heard[at], heard{r.World.Now(), o.Host.Index()})
		}
	}
}
