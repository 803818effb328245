package model

import (
	"fmt"
	"slices"

	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/statemachine/logentry"
)

func (m *model) faultSteps(s state, host int, yield func(step)) {
	d := s.disks[host]
	if s.faults == m.bounds.faults || d.member == 0 {
		return
	}
	s.faults++
	if d.runs() {
		next := s
		next.disks[host].damaged = true
		yield(step{to: next, text: func() string { return hostName(host) + "'s disk is damaged" }})
	}
	s.wiped = true
	if host >= len(m.initial()) {
		s.replaceDisk(host, d.member, true) // it finds its id by its peer URLs
	} else {
		s.replaceDisk(host, uint16(allInitial[host]), false)
	}
	yield(step{to: s, text: func() string { return hostName(host) + " is wiped" }})
}

// repairSteps are the starts of a host with --repair-from-peers.
func (m *model) repairSteps(s state, host int, yield func(step)) {
	d := s.disks[host]
	if d.member == 0 || d.runs() {
		return
	}
	var seen []logID
	for _, peer := range s.disks {
		if !peer.runs() || peer.log == 0 || slices.Contains(seen, peer.log) {
			continue
		}
		seen = append(seen, peer.log)
		own := m.logs[peer.log].member(uint64(d.member))
		other := m.logs[peer.log].memberAt(host)
		if other.ID == own.ID {
			other = logentry.MemberInfo{}
		}
		facts := identity.RepairFacts{
			Enabled:  true,
			Disk:     identity.Empty,
			Lost:     d.refused,
			Answered: true,
			Own:      m.listing(&s, own, d),
			Other:    m.listing(&s, other, d),
		}
		if d.damaged {
			facts.Disk = identity.Damaged
		}
		// The model has no IDENTITY file, and no memory of a refusal, so it tries both values.
		action := identity.DecideRepair(facts)
		m.actOn(s, host, action, other.ID, yield)
		facts.Claimed = true
		if claimed := identity.DecideRepair(facts); claimed != action {
			m.actOn(s, host, claimed, other.ID, yield)
		}
	}
}

func (m *model) actOn(s state, host int, a identity.RepairAction, other uint64, yield func(step)) {
	switch a {
	case identity.ReplaceOwn:
		m.replace(s, host, uint64(s.disks[host].member), yield)
	case identity.ReplaceOther:
		m.replace(s, host, other, yield)
	case identity.JoinOther:
		s.takeID(host, other)
		yield(step{to: s, text: func() string {
			return fmt.Sprintf("%s takes the id %d", hostName(host), other)
		}})
	}
}

// listing is how a member list shows a member. It has started if any other disk has run it.
func (m *model) listing(s *state, member logentry.MemberInfo, asker disk) identity.Listing {
	ran := func(d disk) bool { return uint64(d.member) == member.ID && d.history != 0 }
	switch {
	case member.ID == 0:
		return identity.Unlisted
	case !member.Vacant && (ran(asker) || slices.ContainsFunc(s.lost[:], ran)):
		return identity.Started
	}
	return identity.Unstarted
}

// takeID makes a host wait for its admission under a new id. The product gives it a new disk id.
// The model keeps that of an empty disk, which no history has recorded for the new member id.
func (s *state) takeID(host int, id uint64) {
	if d := &s.disks[host]; d.history == 0 {
		*d = disk{host: d.host, id: d.id, member: uint16(id), joins: true}
		return
	}
	s.replaceDisk(host, uint16(id), true)
}

// replace asks each quorum to replace a member. The host may crash before it acts on the answer.
func (m *model) replace(s state, host int, old uint64, yield func(step)) {
	d := s.disks[host]
	remains := identity.DiskContents{HasData: d.history != 0, History: m.tag(&d)}
	for _, q := range m.quorums(&s) {
		if !m.rules.noRepairHistoryCheck && !identity.MayReplace(m.tag(&s.disks[q.hosts[0]]), remains) {
			continue
		}
		st, ok := m.commitRepair(s, q, host, old)
		if !ok {
			continue
		}
		l := m.logs[st.to.disks[q.hosts[0]].log]
		if st.to.expelled&expelledBit(m.tipOf(&s, l.genesis), host) != 0 {
			st.violates = removedStaysOut
		}
		yield(st)

		committed := st.text
		st.text = func() string { return committed() + "; " + hostName(host) + " discards its data" }
		st.to.takeID(host, l.memberAt(host).ID)
		if !m.hasCopy(&st.to, d.log) {
			st.violates = lastCopyStays
		}
		yield(st)
	}
}

func (m *model) commitRepair(s state, q quorum, host int, old uint64) (step, bool) {
	add := op{kind: logentry.AddVoter, member: m.newID(q.log), host: host}
	if m.rules.format12 { // two changes, taken as one step
		st, ok := m.commit(s, q, op{kind: logentry.Remove, member: old})
		if !ok {
			return st, false
		}
		q.log = st.to.disks[q.hosts[0]].log
		return m.commit(st.to, q, add)
	}
	if m.rules.noRepairRecord && m.logs[q.log].member(old).ID == 0 {
		return m.commit(s, q, add)
	}
	return m.commit(s, q, op{kind: logentry.Replace, member: add.member, replaces: old, host: host})
}

// hasCopy reports whether a disk has all committed entries of a log. A damaged one may be salvaged.
func (m *model) hasCopy(s *state, id logID) bool {
	return m.logs[id].length == 0 ||
		slices.ContainsFunc(s.disks[:], func(d disk) bool { return m.isPrefix(id, d.log) })
}
