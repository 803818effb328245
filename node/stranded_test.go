package node

import (
	"testing"
	"time"

	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
)

// strand lets member 3 bootstrap by the old rules, and the other two begin a history without it. It
// returns member 3, stopped.
func strand(c *cluster) *testMember {
	s := c.testMember(3)
	s.writeOldLog()
	s.open()
	c.run(5 * time.Second) // without pre-vote, its term rises
	s.kill()
	c.bootstrapWith(c.members[:2]...)
	c.elect(1).apply(put("before", 0))
	return s
}

const strandedAdvice = "this member has no data"

func TestStranded_SaysHowToReplaceIt(t *testing.T) {
	c := newSeats(t, 3, nil)
	s := strand(c)
	s.open()
	c.run(5 * time.Second)
	if s.holds("before") || s.timesLogged(strandedAdvice) == 0 {
		t.Fatalf("its errors are %q", s.lines[port.Error])
	}
	s.wipe()
	s.open()
	c.until("it has the data", func() bool { return s.holds("before") })
}

// Version 0.3.0 recorded a disk id, had that admitted, and then recorded its peers' history.
func TestStranded_OpensWhatAnAdoptionHasWritten(t *testing.T) {
	c := newSeats(t, 3, nil)
	s := strand(c)
	record := identity.Record{Disk: 77}
	restartWithRecord := func() {
		s.turn(func() { s.member.log.SaveLineage(record, func() {}) })
		c.run(tick)
		s.kill()
		s.open()
	}
	s.open()
	restartWithRecord()
	c.lose = func(_, to port.MemberID, p []byte) bool {
		if resp, err := membership.DecodeProbeResp(p); err == nil && to == s.id &&
			wire.Kind(p) == wire.KindProbeResp && resp.Lineage.Verdict == identity.Admitted {
			record.Genesis, record.Final = resp.Lineage.Genesis, true
		}
		return false
	}
	for i := 0; i < 50 && !record.Final; i++ {
		c.deliver(s.id, 1, membership.Probe{RunID: 1, Disk: record.Disk}.Encode())
		c.run(tick)
	}
	restartWithRecord()
	c.until("it has the data", func() bool { return s.holds("before") })
	c.run(5 * time.Second) // it becomes a voter
	c.testMember(1).kill()
	c.elect(3).apply(put("after", 0))
}

func TestStranded_AMemberWithDataKeepsItsHistory(t *testing.T) {
	c := newCluster(t, 3, format12)
	s := c.elect(3)
	s.apply(put("first", 0))
	s.kill()
	c.testMember(1).wipe()
	c.testMember(2).wipe()
	c.run(time.Second)
	c.config.KnownFormat = 0
	c.bootstrapWith(c.members[:2]...)
	c.elect(1).apply(put("second", 0))
	s.open()
	c.run(10 * time.Second)
	status := s.member.Status()
	if s.failed != nil || status.HistoryID != 0 || len(status.ForeignPeers) == 0 || s.holds("second") {
		t.Errorf("history %x, foreign peers %v, error %v", status.HistoryID, status.ForeignPeers, s.failed)
	}
	if s.timesLogged(strandedAdvice) > 0 {
		t.Error("it advises to replace a member that has data")
	}
}
