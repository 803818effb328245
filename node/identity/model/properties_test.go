package model

import (
	"slices"

	"github.com/detcd/detcd/node/identity"
)

type property string

// The properties of node/members.md.
const (
	historiesApart   property = "1: histories never exchange entries or judge each other's hashes"
	lastCopyStays    property = "2: no automatic action replaces the last copy of a write"
	oneDiskPerMember property = "3: a member id runs on one disk, and no committed entry is lost"
	removedStaysOut  property = "4: a removed member does not rejoin by itself"
	majorityElects   property = "5: a connected majority of the voters elects a leader"
	oneHistory       property = "6: without a wipe there is one history"
	survivorPrevails property = "7: no empty cluster serves while an initial member has older data"
)

// violations returns the properties that a state breaks. Others are broken by steps.
func (m *model) violations(s *state) (all []property) {
	if sharesMemberID(s) {
		all = append(all, oneDiskPerMember)
	}
	if s.tips[1] != 0 && !s.wiped {
		all = append(all, oneHistory)
	}
	if !m.bounds.grown && m.servesBesideSurvivor(s) {
		all = append(all, survivorPrevails)
	}
	for _, tip := range s.tips {
		if m.logs[tip].length > 0 && !m.everyMajorityElects(s, m.logs[tip]) {
			all = append(all, majorityElects)
		}
	}
	return all
}

// servesBesideSurvivor reports whether a history has committed an entry, although an initial
// member's host still has an entry of another one.
func (m *model) servesBesideSurvivor(s *state) bool {
	var first genesisID
	for _, d := range s.disks[:len(m.initial())] {
		if m.logs[d.log].length == 0 {
			continue
		}
		if first != 0 && first != d.history {
			return true
		}
		first = d.history
	}
	return false
}

func sharesMemberID(s *state) bool {
	for _, d := range s.disks {
		same := func(o disk) bool { return o.history == d.history && o.member == d.member }
		if d.history != 0 && slices.ContainsFunc(s.lost[:], same) {
			return true
		}
	}
	return false
}

func (m *model) everyMajorityElects(s *state, tip *log) bool {
	voters := 0
	for _, member := range tip.members {
		if m.votes(member) {
			voters++
		}
	}
	lacksDisk := func(host int) bool { return !m.hasItsDisk(s, tip, host) }
	for _, set := range subsets {
		if len(set) == voters/2+1 && !slices.ContainsFunc(set, lacksDisk) &&
			!m.electsAlone(*s, set) {
			return false
		}
	}
	return true
}

// hasItsDisk reports whether a host runs a voter of a history, and has never lost that member's
// disk. A disk that another history has taken or refused is lost to this one.
func (m *model) hasItsDisk(s *state, tip *log, host int) bool {
	d := s.disks[host]
	member := tip.member(uint64(d.member))
	switch {
	case member.ID == 0 || !m.votes(member):
		return false
	case d.isCandidate():
		return member.Disk == uint64(d.id) || member.Disk == 0 && !m.hasRun(s, tip, d)
	}
	return d.runs() && d.history == tip.genesis
}

// electsAlone reports whether a set of hosts elects a leader, with timely answers from each other
// and none from the rest.
func (m *model) electsAlone(s state, set []int) bool {
	for _, host := range set {
		d := &s.disks[host]
		if !d.isCandidate() {
			continue
		}
		if m.rules.format12 { // the flags tell an initial member its configuration
			for _, peer := range set {
				if !d.joins {
					d.history = max(d.history, s.disks[peer].history)
				}
			}
			continue
		}
		var answers []identity.ProbeResult
		for _, peer := range set {
			if peer != host {
				answers = append(answers, m.answer(m.reply(&s.disks[peer], d)))
			}
		}
		if o, changes := m.decide(d, answers); changes {
			m.carryOut(&s, host, o)
		}
	}
	_, ok := m.elect(&s, set)
	return ok
}
