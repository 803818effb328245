package backup

import (
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// A copy of a cluster's disks names the original's backup series. So the right to extend a series
// rests on what no copy of a disk has: the memory of a running member, or Config.Place. A leader
// without that right begins a successor.

// ownership is a process's right to extend a backup series.
type ownership struct {
	// held is the series that this process may extend, or empty.
	held string
	// askAt is the earliest time at which a follower asks its leader again.
	askAt port.Instant
	// giveUpAt is when a leader stops asking its peers, or 0 before it has asked.
	giveUpAt port.Instant
	// earlierStates has the archive.CloseID of the last entries before a leader's term.
	earlierStates []uint64
}

// The second byte of a wire.KindSeries message. The name of the series follows.
const (
	seriesRequest byte = iota
	seriesGrant
)

var (
	markGranted   = mark.Rare("a restarted leader gets the right to its backup series from a peer")
	markSuccessor = mark.Rare("a cluster that may be a clone begins a new backup series")
)

// mayExtend reports whether this process may write to the cluster's series. One of an older format
// has no owner, until its first leader in format.OwnedSeries claims it.
func (s *Uploader) mayExtend(state statemachine.BackupProgress) bool {
	return state.Place == 0 || state.Place == s.ports.Backup.Place || s.owner.held == state.History
}

// place returns the logentry.BackupNote.Place of this member's notes.
func (s *Uploader) place() uint64 {
	if s.env.Machine().Format() < format.OwnedSeries {
		return 0
	}
	return s.ports.Backup.Place
}

// trackOwnership remembers the right to the series, as the next leader records its own place. A
// follower without it asks its leader, so that a rolling restart keeps the series.
func (s *Uploader) trackOwnership(state statemachine.BackupProgress, now port.Instant) {
	leader := s.env.Leader()
	switch {
	case state.Place == s.ports.Backup.Place:
		s.owner.held = state.History
	case !s.mayExtend(state) && leader != 0 && !s.env.IsLeader() && now >= s.owner.askAt:
		s.sendSeries(leader, seriesRequest, state.History)
		s.owner.askAt = now.Add(s.env.ElectionTimeout())
	}
}

// acquireSeries is the tick of a leader that may not extend the series. It asks its peers for one
// election timeout, and then begins a successor.
func (s *Uploader) acquireSeries(state statemachine.BackupProgress, now port.Instant) {
	if s.owner.giveUpAt == 0 {
		s.owner.giveUpAt = now.Add(s.env.ElectionTimeout())
	}
	if now < s.owner.giveUpAt && !s.env.SoleMember() {
		for _, m := range s.env.Machine().Members() {
			if id := port.MemberID(m.ID); id != s.env.ID() {
				s.sendSeries(id, seriesRequest, state.History)
			}
		}
		return
	}
	if !s.proposing {
		markSuccessor.Hit()
		s.proposeNote(logentry.BackupNote{History: s.ports.Backup.NewHistory(), Place: s.place(),
			Follows: state.History, Reached: s.log.LastTermStart() - 1}, s.ports.unixMs())
	}
}

func (s *Uploader) sendSeries(to port.MemberID, verb byte, series string) {
	s.ports.Network.Send(to, port.Urgent, append([]byte{wire.KindSeries, verb}, series...))
}

// ReceiveSeries handles a message of wire.KindSeries. The right passes only between a leader and
// its followers: a clone may be able to reach members of the original.
func (s *Uploader) ReceiveSeries(from port.MemberID, payload []byte) error {
	if len(payload) < 3 {
		return wire.ErrShortMessage
	}
	verb, series := payload[1], string(payload[2:])
	switch {
	case !s.env.IsLeader() && from != s.env.Leader():
	case verb == seriesRequest && series == s.owner.held:
		s.sendSeries(from, seriesGrant, series)
	case verb == seriesGrant && series == s.env.Machine().BackupProgress().History:
		markGranted.HitIf(s.env.IsLeader())
		s.owner.held = series
		s.owner.askAt = 0
	}
	return nil
}
