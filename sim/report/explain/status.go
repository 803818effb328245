package explain

import (
	"fmt"
	"sort"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/health"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/report/story"
)

// memberStatus is a member's status, starting at a given time.
type memberStatus struct {
	at           time.Duration
	incarnation  int
	up, paused   bool
	diskSlowness int // in percent
	// blockedFrom and blockedTo are bit sets, by index in Replicas, of the peers with a blocked
	// inbound or outbound link.
	blockedFrom, blockedTo uint64

	role             core.Role
	term             uint64
	leader           port.MemberID
	commit, applied  uint64
	format           int
	proposals, reads int // pending
	health           health.Cause
	redirects        bool
}

// receipt records that a message arrived. from is the sender's index in Replicas.
type receipt struct {
	at   time.Duration
	from int
}

// observeMembers records the status changes since the last event.
func (na *Reporter) observeMembers() {
	for len(na.statuses) < len(na.Replicas) {
		na.statuses, na.received = append(na.statuses, nil), append(na.received, nil)
	}
	for i, s := range na.Replicas {
		var last memberStatus
		if n := len(na.statuses[i]); n > 0 {
			last = na.statuses[i][n-1]
		}
		current := last
		current.incarnation, current.up, current.paused, current.diskSlowness = s.Starts, s.Process != nil, s.Host.Paused(), s.Host.Slowness()
		current.blockedFrom = 0
		current.blockedTo = 0
		for j, o := range na.Replicas {
			if na.World.Net().Blocked(o.Host, s.Host) {
				current.blockedFrom |= 1 << j
			}
			if na.World.Net().Blocked(s.Host, o.Host) {
				current.blockedTo |= 1 << j
			}
		}
		if s.Process != nil && (na.World.Acting() == s.Host || current.incarnation != last.incarnation || !last.up) {
			st := s.Process.Member.Status()
			current.role = st.Role
			current.term = st.Term
			current.leader = st.Leader
			current.commit = st.Committed
			current.applied = st.Applied
			current.proposals = st.PendingProposals
			current.reads = st.PendingReads
			current.format = int(st.Format)
			current.health = st.Health.Cause
			current.redirects = st.Health.Wait != 0
			logLeaseChanges(s.Process)
		}
		current.at = last.at
		if current != last || len(na.statuses[i]) == 0 {
			current.at = na.World.Now()
			na.statuses[i] = append(na.statuses[i], current)
		}
	}
}

// statusAt returns a member's status at a time, and when it last started, stopped, paused or
// resumed.
func (na *Reporter) statusAt(replica int, at time.Duration) (status memberStatus, since time.Duration) {
	all := na.statuses[replica]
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
func (na *Reporter) writeMembers(b *strings.Builder, at time.Duration) {
	if len(na.statuses) < len(na.Replicas) {
		return
	}
	mixedFormats := false
	for i := range na.Replicas {
		status, _ := na.statusAt(i, at)
		other, _ := na.statusAt(0, at)
		mixedFormats = mixedFormats || status.format != other.format
	}
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "  \trole\tterm\tfollows\tcommitted\tapplied\tlast heard\tnotes\n")
	for i, s := range na.Replicas {
		status, since := na.statusAt(i, at)
		notes := na.statusNotes(status, at-since)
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
		fmt.Fprintf(w, "  %s\t%v\t%d\t%s\t%d\t%d\t%s\t%s\n", s.Name, status.role, status.term, na.NameOf(status.leader), status.commit, status.applied,
			na.formatLastReceived(i, at), strings.Join(notes, "; "))
	}
	w.Flush() // into memory
}

// statusNotes returns the last column of a member's row. age is the time since its last start,
// stop, pause or resume.
func (na *Reporter) statusNotes(status memberStatus, age time.Duration) (notes []string) {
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
	if status.up && status.health != node.Healthy {
		notes = append(notes, status.healthText())
	}
	if names := na.memberNames(status.blockedFrom); names != "" {
		notes = append(notes, "cannot receive from "+names)
	}
	if names := na.memberNames(status.blockedTo); names != "" {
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

func (na *Reporter) memberNames(bits uint64) string {
	var names []string
	for i, s := range na.Replicas {
		if bits&(1<<i) != 0 {
			names = append(names, s.Name)
		}
	}
	return strings.Join(names, " ")
}

// formatLastReceived lists how long ago a member last received a message from each peer.
func (na *Reporter) formatLastReceived(replica int, at time.Duration) string {
	var texts []string
	for _, s := range na.Replicas {
		if receivedAt, known := na.lastReceived(s, na.Replicas[replica], at); known {
			texts = append(texts, s.Name+" "+story.Brief(at-receivedAt)+" ago")
		}
	}
	if len(texts) == 0 {
		return "none"
	}
	return strings.Join(texts, ", ")
}

// recordReceipt records that s received a message.
func (na *Reporter) recordReceipt(s *cluster.Replica, from port.MemberID) {
	for _, sender := range na.Replicas {
		if receiver := s.Host.Index(); sender.Peer.ID == from && receiver < len(na.received) {
			na.received[receiver] = append(na.received[receiver], receipt{na.World.Now(), sender.Host.Index()})
		}
	}
}
