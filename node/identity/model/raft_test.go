package model

import (
	"fmt"
	"slices"
	"strings"

	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/statemachine/logentry"
)

// quorum is a set of hosts that can elect a leader, and that leader's log.
type quorum struct {
	hosts []int
	log   logID
}

var subsets = func() (all [][]int) {
	for bits := 1; bits < 1<<hosts; bits++ {
		var set []int
		for host := range hosts {
			if bits>>host&1 != 0 {
				set = append(set, host)
			}
		}
		all = append(all, set)
	}
	return all
}()

func names(set []int) string {
	var all []string
	for _, host := range set {
		all = append(all, hostName(host))
	}
	return strings.Join(all, ", ")
}

// tag returns the history id that a disk's messages carry.
func (m *model) tag(d *disk) identity.HistoryID {
	if m.rules.format12 || m.rules.noHistoryID {
		return 0
	}
	return identity.HistoryID(d.history)
}

func (m *model) votes(member logentry.MemberInfo) bool {
	return member.Votes() || m.rules.noPendingVoters && member.Pending
}

// elect reports whether a set of hosts can elect a leader.
func (m *model) elect(s *state, set []int) (q quorum, ok bool) {
	q.hosts = set
	for _, host := range set {
		d := &s.disks[host]
		if !d.runs() || m.tag(d) != m.tag(&s.disks[set[0]]) {
			return q, false
		}
		if q.log == 0 || m.logs[d.log].length > m.logs[q.log].length {
			q.log = d.log
		}
	}
	l := m.logs[q.log]
	voters, present := 0, 0
	for _, member := range l.members {
		if m.votes(member) {
			voters++
		}
	}
	for _, host := range set {
		member := l.member(uint64(s.disks[host].member))
		if member.ID == 0 {
			return q, false
		}
		if m.votes(member) {
			present++
		}
	}
	return q, 2*present > voters
}

func (m *model) quorums(s *state) (all []quorum) {
	for _, set := range subsets {
		if q, ok := m.elect(s, set); ok {
			all = append(all, q)
		}
	}
	return all
}

// commit lets a quorum commit an entry. ok is false if the state machine refuses it.
func (m *model) commit(s state, q quorum, o op) (st step, ok bool) {
	log := m.extend(q.log, o)
	if log == 0 {
		return st, false
	}
	genesis := m.logs[log].genesis
	tip := m.tipOf(&s, genesis)
	if !m.isPrefix(s.tips[tip], q.log) {
		st.violates = oneDiskPerMember // the leader lacks a committed entry
	}
	s.tips[tip] = log
	for _, host := range q.hosts {
		if s.disks[host].history == genesis {
			s.disks[host].log = log
		} else {
			st.violates = historiesApart
		}
	}
	st.to = s
	st.text = func() string { return fmt.Sprintf("%s commit: %v", names(q.hosts), o) }
	return st, true
}

// newID returns an unused member id for the entry after a log.
func (m *model) newID(id logID) uint64 {
	return uint64(m.logs[id].genesis)*20 + uint64(m.logs[id].length)
}

func expelledBit(tip, host int) uint16 { return 1 << (tip*hosts + host) }

func (m *model) commitSteps(s state, yield func(step)) {
	for _, q := range m.quorums(&s) {
		l := m.logs[q.log]
		try := func(o op, after func(*state)) {
			if st, ok := m.commit(s, q, o); ok {
				after(&st.to)
				yield(st)
			}
		}
		if l.length == 0 { // the checks treat every entry as a write, so one is enough
			try(op{}, func(*state) {})
		}
		tip := m.tipOf(&s, l.genesis)
		if s.changes < m.bounds.changes {
			for _, host := range m.joiners() {
				try(op{kind: logentry.AddVoter, member: m.newID(q.log), host: host}, func(s *state) {
					s.changes++
					s.expelled &^= expelledBit(tip, host)
				})
			}
			for host := range hosts {
				try(op{kind: logentry.Remove, member: l.memberAt(host).ID}, func(s *state) {
					s.changes++
					s.expelled |= expelledBit(tip, host)
				})
			}
		}
		for host, d := range s.disks {
			member := l.member(uint64(d.member))
			admit := op{kind: logentry.Admit, member: member.ID, disk: uint64(d.id)}
			switch {
			case d.isCandidate() && member.Vacant:
				try(admit, func(*state) {})
			case d.isCandidate() && m.rules.format12 && member.ID != 0 && !m.hasRun(&s, l, d):
				try(admit, func(s *state) { s.disks[host].history = l.genesis })
			case member.Pending && slices.Contains(q.hosts, host):
				try(op{kind: logentry.Activate, member: member.ID}, func(*state) {})
			}
		}
		for _, host := range m.joiners() {
			if id := l.memberAt(host).ID; id != 0 && s.disks[host].member == 0 {
				next := s
				next.replaceDisk(host, uint16(id), true)
				yield(step{to: next, text: func() string { return hostName(host) + " starts empty" }})
			}
		}
	}
}

// hasRun reports whether a lost disk has run a candidate's member id in a log's history.
func (m *model) hasRun(s *state, l *log, candidate disk) bool {
	return slices.ContainsFunc(s.lost[:], func(d disk) bool {
		return d.member == candidate.member && d.history == l.genesis
	})
}

// hashCheckSteps let a quorum declare a member corrupt whose state differs.
func (m *model) hashCheckSteps(s state, yield func(step)) {
	for _, q := range m.quorums(&s) {
		genesis := m.logs[q.log].genesis
		if slices.ContainsFunc(q.hosts, func(h int) bool { return s.disks[h].history != genesis }) {
			continue
		}
		for host, d := range s.disks {
			if d.runs() && d.history != genesis && m.tag(&d) == m.tag(&s.disks[q.hosts[0]]) {
				next := s
				next.disks[host].damaged = true
				yield(step{to: next, violates: historiesApart, text: func() string {
					return fmt.Sprintf("%s declare %s corrupt", names(q.hosts), hostName(host))
				}})
			}
		}
	}
}
