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

// memberStatus is a member's status from a given time on.
type memberStatus struct {
	at           time.Duration
	incarnation  int
	up, paused   bool
	diskSlowness int // in percent
	// blockedFrom and blockedTo are bit sets of the seats with a blocked inbound or outbound link.
	blockedFrom, blockedTo uint64

	role             node.Role
	term             uint64
	leader           port.MemberID
	commit, applied  uint64
	format           int
	proposals, reads int // pending
}

// receipt records that a message arrived from a seat.
type receipt struct {
	at   time.Duration
	from int
}

// observeMembers records the status changes since the last event.
func (r *Narrator) observeMembers() {
	for len(r.statuses) < len(r.Seats) {
		r.statuses, r.received = append(r.statuses, nil), append(r.received, nil)
	}
	for i, s := range r.Seats {
		var last memberStatus
		if n := len(r.statuses[i]); n > 0 {
			last = r.statuses[i][n-1]
		}
		current := last
		current.incarnation, current.up, current.paused, current.diskSlowness = s.Starts, s.Process != nil, s.Host.Paused(), s.Host.Slowness()
		current.blockedFrom = 0
		current.blockedTo = 0
		for j, o := range r.Seats {
			if r.World.Net().Blocked(o.Host, s.Host) {
				current.blockedFrom |= 1 << j
			}
			if r.World.Net().Blocked(s.Host, o.Host) {
				current.blockedTo |= 1 << j
			}
		}
		if s.Process != nil && (r.World.Acting() == s.Host || current.incarnation != last.incarnation || !last.up) {
			st := s.Process.Member.Status()
			current.role = st.Role
			current.term = st.Term
			current.leader = st.Leader
			current.commit = st.Committed
			current.applied = st.Applied
			current.proposals = st.PendingProposals
			current.reads = st.PendingReads
			current.format = int(st.Format)
			logLeaseChanges(s.Process)
		}
		current.at = last.at
		if current != last || len(r.statuses[i]) == 0 {
			current.at = r.World.Now()
			r.statuses[i] = append(r.statuses[i], current)
		}
	}
}

// statusAt returns a member's status at a time, and when it last started, stopped, paused or
// resumed.
func (r *Narrator) statusAt(seat int, at time.Duration) (status memberStatus, since time.Duration) {
	all := r.statuses[seat]
	n := sort.Search(len(all), func(i int) bool { return all[i].at > at })
	if n == 0 {
		return memberStatus{}, 0
	}
	status, since = all[n-1], all[n-1].at
	for i := n - 1; i >= 0 && all[i].up == status.up && all[i].paused == status.paused && all[i].incarnation == status.incarnation; i-- {
		since = all[i].at
	}
	return status, since
}

// writeMembers writes a table of the members' statuses at a time.
func (r *Narrator) writeMembers(b *strings.Builder, at time.Duration) {
	if len(r.statuses) < len(r.Seats) {
		return
	}
	mixedFormats := false
	for i := range r.Seats {
		status, _ := r.statusAt(i, at)
		other, _ := r.statusAt(0, at)
		mixedFormats = mixedFormats || status.format != other.format
	}
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "  \trole\tterm\tfollows\tcommitted\tapplied\tlast heard\tnotes\n")
	for i, s := range r.Seats {
		status, since := r.statusAt(i, at)
		notes := r.statusNotes(status, at-since)
		if s.Reads != 0 {
			notes = append(notes, "older build")
		}
		if mixedFormats && status.incarnation > 0 {
			notes = append(notes, fmt.Sprintf("format version %d", status.format))
		}
		if !status.up {
			fmt.Fprintf(w, "  %s\tdown\t\t\t\t\t\t%s\n", s.Name, strings.Join(notes, "; "))
			continue
		}
		fmt.Fprintf(w, "  %s\t%v\t%d\t%s\t%d\t%d\t%s\t%s\n", s.Name, status.role, status.term, r.NameOf(status.leader), status.commit, status.applied,
			r.formatLastReceived(i, at), strings.Join(notes, "; "))
	}
	w.Flush() // into memory
}

// statusNotes returns the last column of a member's row. age is the time since its last start,
// stop, pause or resume.
func (r *Narrator) statusNotes(status memberStatus, age time.Duration) (notes []string) {
	if status.incarnation == 0 {
		return []string{"has not started yet"}
	}
	duration := "for " + story.Brief(age)
	switch {
	case !status.up:
		notes = append(notes, duration)
	case status.paused:
		notes = append(notes, "paused "+duration)
	default:
		notes = append(notes, fmt.Sprintf("incarnation %d %s", status.incarnation, duration))
	}
	if names := r.memberNames(status.blockedFrom); names != "" {
		notes = append(notes, "cannot receive from "+names)
	}
	if names := r.memberNames(status.blockedTo); names != "" {
		notes = append(notes, "cannot send to "+names)
	}
	if status.up && status.diskSlowness != 100 {
		notes = append(notes, fmt.Sprintf("disks %d times slower", status.diskSlowness/100))
	}
	if status.up && status.proposals+status.reads > 0 {
		notes = append(notes, fmt.Sprintf("%d proposals and %d reads pending", status.proposals, status.reads))
	}
	return notes
}

func (r *Narrator) memberNames(bits uint64) string {
	var names []string
	for i, s := range r.Seats {
		if bits&(1<<i) != 0 {
			names = append(names, s.Name)
		}
	}
	return strings.Join(names, " ")
}

// formatLastReceived lists how long ago a member last received a message from each peer.
func (r *Narrator) formatLastReceived(seat int, at time.Duration) string {
	var texts []string
	for _, s := range r.Seats {
		if receivedAt, known := r.lastReceived(s, r.Seats[seat], at); known {
			texts = append(texts, s.Name+" "+story.Brief(at-receivedAt)+" ago")
		}
	}
	if len(texts) == 0 {
		return "none"
	}
	return strings.Join(texts, ", ")
}

// recordReceipt records that s received a message.
func (r *Narrator) recordReceipt(s *cluster.Seat, from port.MemberID) {
	for _, sender := range r.Seats {
		if receiver := s.Host.Index(); sender.Peer.ID == from && receiver < len(r.received) {
			r.received[receiver] = append(r.received[receiver], receipt{r.World.Now(), sender.Host.Index()})
		}
	}
}
