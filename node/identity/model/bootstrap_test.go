package model

import (
	"fmt"
	"slices"

	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/port"
)

// question is all that a candidate's possible decisions depend on.
type question struct {
	self disk
	// replies has what each host may have answered.
	replies [hosts]replies
}

// reply is a compact identity.ProbeResult. The zero value is none.
type reply struct {
	member      uint16
	disk        uint8
	initialized bool
	genesis     genesisID
	verdict     identity.Verdict
}

// replies is a set, as an array so that it can be part of a map key.
type replies [16]reply

func (all *replies) add(r reply) {
	if !slices.Contains(all[:], r) {
		all[slices.Index(all[:], reply{})] = r
	}
}

// outcome is a decision that changes the candidate's disk.
type outcome struct {
	action  identity.Action
	genesis genesisID
}

func (m *model) bootstrapSteps(s state, host int, yield func(step)) {
	if !s.disks[host].isCandidate() || m.rules.format12 {
		return
	}
	q := question{self: s.disks[host]}
	for peer := range hosts {
		if peer != host {
			q.replies[peer] = m.pastReplies(&s, peer, &q.self)
		}
	}
	outcomes, known := m.decisions[q]
	if !known {
		outcomes = m.allOutcomes(&q)
		if len(m.decisions) > 1<<20 {
			clear(m.decisions)
		}
		m.decisions[q] = outcomes
	}
	for _, o := range outcomes {
		next := s
		m.carryOut(&next, host, o)
		yield(step{to: next, text: func() string { return m.describe(host, o) }})
	}
}

func (m *model) describe(host int, o outcome) string {
	verb := map[identity.Action]string{
		identity.Pledge: "pledges",
		identity.Found:  "founds",
		identity.Join:   "joins",
	}[o.action]
	if verb == "" {
		return hostName(host) + " is refused"
	}
	return fmt.Sprintf("%s %s %v", hostName(host), verb, m.geneses[o.genesis])
}

func (m *model) carryOut(s *state, host int, o outcome) {
	d := &s.disks[host]
	switch o.action {
	case identity.Pledge:
		d.pledges = [3]genesisID{o.genesis, d.pledges[0], d.pledges[1]}
	case identity.Refuse:
		d.refused = true
	case identity.Join:
		d.history = o.genesis
	case identity.Found:
		d.history = o.genesis
		d.log = m.firstLog(o.genesis)
		if m.tipOf(s, o.genesis) < 0 {
			s.tips[slices.Index(s.tips[:], 0)] = d.log
		}
	}
}

// tipOf returns the position of a history in tips, or -1.
func (m *model) tipOf(s *state, g genesisID) int {
	return slices.IndexFunc(s.tips[:], func(l logID) bool { return m.logs[l].genesis == g })
}

// allOutcomes decides on every combination of answers that a candidate may hold.
func (m *model) allOutcomes(q *question) (all []outcome) {
	var choose func(peer int, answers []identity.ProbeResult)
	choose = func(peer int, answers []identity.ProbeResult) {
		if peer == hosts {
			o, changes := m.decide(&q.self, answers)
			if changes && !slices.Contains(all, o) {
				all = append(all, o)
			}
			return
		}
		choose(peer+1, answers)
		for _, r := range q.replies[peer] {
			if r == (reply{}) {
				return
			}
			a := m.answer(r)
			choose(peer+1, append(answers, a))
			if !a.Initialized {
				a.Recent = false
				choose(peer+1, append(answers, a))
			}
		}
	}
	choose(0, make([]identity.ProbeResult, 0, hosts))
	return all
}

func (m *model) decide(d *disk, answers []identity.ProbeResult) (o outcome, changes bool) {
	c := identity.Candidate{
		Member: port.MemberID(d.member),
		Disk:   identity.DiskID(d.id),
		Pledge: m.geneses[d.pledges[0]],
	}
	if !d.joins {
		c.Initial = m.initial()
		c.Base = m.base()
	}
	if len(c.Initial) == 1 { // as membership.Bootstrap, to which any peer proves a cluster
		if len(answers) > 0 {
			return outcome{action: identity.Refuse}, true
		}
		return outcome{identity.Found, m.intern(identity.SingleMemberGenesis(c.Member, c.Disk, 0))},
			true
	}
	decision := identity.Decide(c, answers, false)
	if decision.Action == identity.Wait && m.rules.noBindingPledges {
		c.Pledge.Founders = nil
		decision = identity.Decide(c, answers, false)
	}
	switch decision.Action {
	case identity.Pledge:
		if decision.Genesis.Epoch > m.bounds.epochs {
			return outcome{}, false
		}
		if m.rules.noPledgeMajority {
			decision.Action = identity.Found
		}
	case identity.Found, identity.Join, identity.Refuse:
	default:
		return outcome{}, false
	}
	return outcome{decision.Action, m.intern(decision.Genesis)}, true
}

// pastReplies returns the answers that a host gives to a candidate now, or has given on any disk.
func (m *model) pastReplies(s *state, host int, asker *disk) (all replies) {
	add := func(d disk) {
		if d.id == 0 || int(d.host) != host {
			return
		}
		for past := d; past.history != 0; past.log = m.logs[past.log].parent {
			all.add(m.reply(&past, asker))
			if past.log == 0 {
				break
			}
		}
		all.add(reply{member: d.member, disk: d.id})
		for _, pledge := range d.pledges {
			all.add(reply{member: d.member, disk: d.id, genesis: pledge})
		}
	}
	add(s.disks[host])
	for _, d := range s.lost {
		add(d)
	}
	return all
}

// reply returns what a disk answers now.
func (m *model) reply(d, asker *disk) reply {
	r := reply{member: d.member, disk: d.id, genesis: d.pledges[0]}
	if d.history != 0 {
		r.initialized = true
		r.genesis = d.history
		member := m.logs[d.log].member(uint64(asker.member))
		r.verdict = identity.DecideAdmission(member, false, identity.DiskID(asker.id))
		if r.verdict == identity.Taken && m.rules.noDiskID {
			r.verdict = identity.Admitted
		}
	}
	return r
}

func (m *model) answer(r reply) identity.ProbeResult {
	return identity.ProbeResult{
		From:        port.MemberID(r.member),
		Disk:        identity.DiskID(r.disk),
		Initialized: r.initialized,
		Base:        m.base(),
		Genesis:     m.geneses[r.genesis],
		Verdict:     r.verdict,
		Recent:      true,
	}
}

// foundFormat12 is the bootstrap before format 13: a majority of empty disks needs only silence
// from the rest. The genesis only lets the checks tell the histories apart.
func (m *model) foundFormat12(s state, yield func(step)) {
	if !m.rules.format12 {
		return
	}
	for _, set := range [][]int{{0, 1, 2}, {0, 1}, {0, 2}, {1, 2}} {
		g := identity.Genesis{Epoch: 1}
		for _, host := range set {
			if d := s.disks[host]; d.isCandidate() && !d.joins {
				founder := identity.Founder{Member: allInitial[host], Disk: identity.DiskID(d.id)}
				g.Founders = append(g.Founders, founder)
			}
		}
		if len(g.Founders) < len(set) {
			continue
		}
		next := s
		for _, host := range set {
			m.carryOut(&next, host, outcome{identity.Found, m.intern(g)})
		}
		yield(step{to: next, text: func() string { return names(set) + " bootstrap" }})
	}
}
