package model

import (
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/port"
)

const hosts = 4

// initial returns the initial members, which run on the first hosts.
func (m *model) initial() []port.MemberID {
	if m.bounds.grown {
		return allInitial[:1]
	}
	return allInitial
}

// base returns the data with which the initial members start, also after a wipe.
func (m *model) base() identity.Base {
	if m.rules.majority {
		return 1
	}
	return 0
}

var allInitial = []port.MemberID{1, 2, 3}

// joiners returns the hosts on which members are added.
func (m *model) joiners() []int {
	if m.bounds.grown {
		return []int{1, 2}
	}
	return []int{3}
}

// disk is a host's durable state.
type disk struct {
	host   int8
	id     uint8  // 0: the host is not running
	member uint16 // the id under which it runs, or wants to
	// pledges are those that it has made, newest first.
	pledges [3]genesisID
	// history is nonzero once the log is initialized.
	history genesisID
	log     logID
	damaged bool
	// refused records that a peer has found the member's data lost.
	refused bool
	// joins reports that the member id is not an initial one.
	joins bool
}

func (d *disk) isCandidate() bool { return d.id != 0 && d.history == 0 && !d.refused }

func (d *disk) runs() bool { return d.history != 0 && !d.damaged }

// state is the whole cluster, and what the checks remember.
type state struct {
	disks [hosts]disk
	// lost are disks that were wiped or replaced, in the order of their ids.
	lost [4]disk
	// tips are the committed logs of the histories, in the order of their bootstraps.
	tips [3]logID

	faults, changes uint8
	// expelled has a bit for each history in tips and host, if an operator has removed its member.
	expelled uint16
	// wiped reports that a host has lost a disk.
	wiped bool
}

// rules switch parts of the protocol off, to show that each is needed.
type rules struct {
	// format12 uses the protocol before format 13.
	format12 bool
	// majority bootstraps with a majority of the initial members, as after a restore.
	majority bool

	noHistoryID, noRepairHistoryCheck  bool
	noDiskID, noPendingVoters          bool
	noRepairRecord                     bool
	noPledgeMajority, noBindingPledges bool
}

// bounds limit the exploration.
type bounds struct {
	// faults are wiped or damaged disks. changes are an operator's additions and removals.
	faults, changes uint8
	// epochs bounds competing proposals. 2 covers one round of conflicts and its resolution.
	epochs uint64
	// founded begins with a running cluster of three, and so skips faults in the first bootstrap.
	founded bool
	// grown begins with one empty member, whose flags never name another, as with kubeadm.
	grown bool
}

func (b bounds) String() string {
	start := "3 empty disks"
	if b.founded {
		start = "3 running members"
	}
	if b.grown {
		start = "1 empty disk"
	}
	return fmt.Sprintf("from %s; disk faults: %d, members added or removed: %d, epochs: %d",
		start, b.faults, b.changes, b.epochs)
}

type model struct {
	rules  rules
	bounds bounds

	logs       []*log
	firstLogs  map[genesisID]logID
	geneses    []identity.Genesis
	genesisIDs map[identity.HistoryID]genesisID
	decisions  map[question][]outcome
}

func newModel(r rules, b bounds) *model {
	return &model{
		rules:      r,
		bounds:     b,
		logs:       []*log{{}},
		firstLogs:  map[genesisID]logID{},
		geneses:    []identity.Genesis{{}},
		genesisIDs: map[identity.HistoryID]genesisID{0: 0},
		decisions:  map[question][]outcome{},
	}
}

// step is a transition.
type step struct {
	to state
	// text is only called for a counterexample.
	text func() string
	// violates is set if the transition itself breaks a property.
	violates property
}

// result is what an exploration has found.
type result struct {
	states int
	// traces has a shortest counterexample for each property that does not hold.
	traces map[property][]string
}

func (m *model) initialState() (s state) {
	g := identity.Genesis{Epoch: 1, Base: m.base()}
	for host, id := range m.initial() {
		s.disks[host] = disk{host: int8(host), id: uint8(10 * (host + 1)), member: uint16(id)}
		founder := identity.Founder{Member: id, Disk: identity.DiskID(s.disks[host].id)}
		g.Founders = append(g.Founders, founder)
	}
	if m.bounds.founded {
		for host := range m.initial() {
			m.carryOut(&s, host, outcome{identity.Found, m.intern(g)})
		}
	}
	return s
}

// explore visits all reachable states breadth first. It stops early once it has counterexamples
// for all of until, if any are given.
func (m *model) explore(until ...property) result {
	first := m.initialState()
	// States are remembered by a 64-bit hash. With 10^8 states, the chance to miss one is 0.03 %.
	seed := maphash.MakeSeed()
	hash := func(s state) uint64 { return maphash.Comparable(seed, s) }
	parents := map[uint64]uint64{hash(first): 0}
	traces := map[property][]string{}
	missing := func(p property) bool { return traces[p] == nil }
	for level := []state{first}; len(level) > 0; {
		var next []state
		for _, s := range level {
			from := hash(s)
			for _, p := range m.violations(&s) {
				if missing(p) {
					traces[p] = m.trace(first, from, parents, hash)
				}
			}
			m.steps(s, func(st step) {
				if st.violates != "" && missing(st.violates) {
					traces[st.violates] = append(m.trace(first, from, parents, hash), st.text())
				}
				to := hash(st.to)
				if _, seen := parents[to]; !seen {
					parents[to] = from
					next = append(next, st.to)
				}
			})
			if len(until) > 0 && !slices.ContainsFunc(until, missing) {
				return result{len(parents), traces}
			}
		}
		level = next
	}
	return result{len(parents), traces}
}

// trace replays the path to a state, to describe its steps.
func (m *model) trace(
	s state, to uint64, parents map[uint64]uint64, hash func(state) uint64,
) []string {
	var path []uint64
	for ; parents[to] != 0; to = parents[to] {
		path = append(path, to)
	}
	texts := []string{"the initial members start with empty disks"}
	if m.bounds.founded {
		texts[0] += ", and bootstrap together"
	}
	for _, want := range slices.Backward(path) {
		var found step
		m.steps(s, func(st step) {
			if found.text == nil && hash(st.to) == want {
				found = st
			}
		})
		s = found.to
		texts = append(texts, found.text())
	}
	return texts
}

// steps yields all transitions from a state.
func (m *model) steps(s state, yield func(step)) {
	normalized := func(st step) {
		st.to.forgetAnswers()
		yield(st)
	}
	for host := range hosts {
		m.bootstrapSteps(s, host, normalized)
		m.faultSteps(s, host, normalized)
		m.repairSteps(s, host, normalized)
	}
	m.foundFormat12(s, normalized)
	m.commitSteps(s, normalized)
	m.hashCheckSteps(s, normalized)
}

// forgetAnswers drops what only old answers could tell, once no candidate can receive one. A
// response is tied to the run that has asked.
func (s *state) forgetAnswers() {
	candidates, founders := false, false
	for _, d := range s.disks {
		candidates = candidates || d.isCandidate()
		founders = founders || d.isCandidate() && !d.joins
	}
	for i, d := range s.lost {
		switch {
		case !candidates:
			s.lost[i] = disk{host: -1, id: d.id, member: d.member, history: d.history}
		case !founders:
			s.lost[i].pledges = [3]genesisID{}
		}
	}
	for i := range s.disks {
		if !founders { // a member that joins ignores pledges
			s.disks[i].pledges = [3]genesisID{}
		}
	}
}

// replaceDisk gives a host an empty disk, for the given member id.
func (s *state) replaceDisk(host int, member uint16, joins bool) {
	old := s.disks[host]
	if old.id == 0 {
		old.id = uint8(10*(host+1)) - 1
	} else {
		s.lost[0] = old
		slices.SortFunc(s.lost[:], func(a, b disk) int { return int(a.id) - int(b.id) })
	}
	s.disks[host] = disk{host: int8(host), id: old.id + 1, member: member, joins: joins}
}
