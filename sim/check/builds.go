package check

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// checkReadable checks that a member is sent no entry in a data format that it cannot read.
func checkReadable(s *cluster.Replica, payload []byte) {
	if s.Reads == 0 {
		return
	}
	for _, data := range entriesIn(payload) {
		if n := logentry.Needs(data); n > s.Reads {
			s.Cluster.Failf("nobody is sent what it can't read", "%s reads up to format version %d, and is sent a %s message with an entry of version %d", s.Name, s.Reads, wire.MessageKind(payload), n)
		}
	}
}

// entriesIn returns the data of a message's log entries, or its forwarded batch.
func entriesIn(payload []byte) (entries [][]byte) {
	switch wire.MessageKind(payload) {
	case "forward":
		return [][]byte{request.ForwardedBatch(payload)}
	case "raft":
		msg := RaftOf(payload, raftpb.MsgApp)
		for _, e := range msg.GetEntries() {
			if e.GetType() == raftpb.EntryNormal {
				entries = append(entries, e.GetData())
			}
		}
	}
	return entries
}

const invariantFloor = "below the floor, only the format upgrade is proposed"

// floor returns the oldest format version in which all builds of the run serve.
func (c *Checks) floor() format.Version { return min(format.Floor, cmp.Or(c.Older, format.Floor)) }

// checkFloor checks a committed entry. One of a term without a leader is from an offline tool.
func (c *Checks) checkFloor(e core.LogEntry, p *logentry.Proposal) {
	if c.format < c.floor() && p.Raise == 0 && slices.Contains(c.oldTerms, e.Term) {
		c.Failf(invariantFloor, "entry %d is a request, in format version %d", e.Index, c.format)
	}
}

// checkForwardedFormat checks a follower's proposal, whose encoding shows that follower's format.
func (c *Checks) checkForwardedFormat(m cluster.Message) {
	if wire.MessageKind(m.Payload) != "forward" {
		return
	}
	if n := logentry.Needs(request.ForwardedBatch(m.Payload)); n < c.floor().Parts().Proposal {
		c.Failf(invariantFloor, "%s forwards a request in format version %d", m.From.Replica, n)
	}
}

// downMember is a member that is down when a leader is elected.
type downMember struct {
	term    uint64
	replica *cluster.Replica
	epoch   uint32 // of its last process
}

// recordElection records the format, and the members that are down, when a leader is elected.
func (c *Checks) recordElection(term uint64) {
	if c.format < format.Floor {
		c.oldTerms = append(c.oldTerms, term)
	}
	if c.Older == 0 {
		return
	}
	for _, s := range c.Replicas {
		if !s.Host.Up() && !s.Gone {
			c.downAtElection = append(c.downAtElection, downMember{term: term, replica: s, epoch: s.Host.Epoch()})
		}
	}
}

// checkFormatUpgrade checks that the leader of a term has heard from every member before a format
// upgrade: an absent one may return with an older build. Formats that every build reads are
// exempt. A cluster that has not served yet waits for no member.
func (c *Checks) checkFormatUpgrade(term uint64, to format.Version) {
	if to <= max(c.Older, format.Floor) || !c.serving {
		return
	}
	for _, down := range c.downAtElection {
		if down.term == term && !down.replica.Removed && !down.replica.Host.Up() && down.replica.Host.Epoch() == down.epoch {
			c.Failf("the format version is raised when all members are there", "the leader of term %d has upgraded the format, although %s has been down since before that term", term, down.replica.Name)
		}
	}
}

// checkAnnouncement checks the moment at which a leader decides on a format upgrade: no member's
// last handshake may speak against it.
func (ps *processState) checkAnnouncement(f port.Formats) {
	raises := f.Needs > max(ps.announced, ps.checks.format)
	ps.announced = f.Needs
	if !raises || f.Needs <= format.Floor || ps.Role != core.Leader || ps.Member == nil {
		return
	}
	v := ps.Member.AcquireView()
	defer v.Release()
	for _, m := range v.Members() {
		if h, known := ps.Handshakes[port.MemberID(m.ID)]; known && h.Reads.Newest < f.Needs {
			ps.checks.Failf("the format version is raised when all members are there",
				"%s raises the format version to %d, although %x has said that it reads only up to %d",
				ps.Replica.Name, f.Needs, m.ID, h.Reads.Newest)
		}
	}
}

// checkServingFormat checks the entry that sets the cluster version, which members wait for before
// they serve: the format must be the newest that all builds of the run read.
func (c *Checks) checkServingFormat(index uint64) {
	if !c.serving && c.format < cmp.Or(c.Older, format.Newest) {
		c.Failf("a new cluster serves in the newest format",
			"entry %d sets the cluster version, and the format version is %d", index, c.format)
	}
	c.serving = true
}

// Serving reports whether the cluster has finished its bootstrap.
func (c *Checks) Serving() bool { return c.serving }

// Format returns the newest format version that any member has applied.
func (c *Checks) Format() format.Version { return c.format }
