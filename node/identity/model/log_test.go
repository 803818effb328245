package model

import (
	"fmt"
	"slices"

	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

type (
	logID     int32 // 0 is the empty log
	genesisID uint8 // 0 is none
)

// op is a log entry: a membership change, or a client's write if kind is 0.
type op struct {
	kind             logentry.MemberChangeKind
	member, replaces uint64
	disk             uint64
	host             int // whose peer URL an added member has
}

func (o op) String() string {
	switch o.kind {
	case 0:
		return "a client's write"
	case logentry.AddVoter:
		return fmt.Sprintf("add voter %d on %s", o.member, hostName(o.host))
	case logentry.Admit:
		return fmt.Sprintf("admit disk %d as member %d", o.disk, o.member)
	case logentry.Activate:
		return fmt.Sprintf("activate member %d", o.member)
	case logentry.Replace:
		return fmt.Sprintf("replace member %d by %d", o.replaces, o.member)
	}
	return fmt.Sprintf("remove member %d", o.member)
}

func hostName(host int) string { return string(rune('a' + host)) }

// log is a sequence of entries, and the state after it. Equal logs are one value.
type log struct {
	parent  logID
	last    op
	length  int
	genesis genesisID
	members []logentry.MemberInfo
	next    map[op]logID
}

func (l *log) member(id uint64) logentry.MemberInfo {
	for _, m := range l.members {
		if m.ID == id {
			return m
		}
	}
	return logentry.MemberInfo{}
}

// memberAt returns the member with a host's peer URL, or the zero value.
func (l *log) memberAt(host int) logentry.MemberInfo {
	for _, m := range l.members {
		if m.PeerURLs[0] == hostName(host) {
			return m
		}
	}
	return logentry.MemberInfo{}
}

// intern returns the id of a genesis.
func (m *model) intern(g identity.Genesis) genesisID {
	id, known := m.genesisIDs[g.History()]
	if !known {
		id = genesisID(len(m.geneses))
		if int(id) != len(m.geneses) {
			panic("too many proposals: widen genesisID")
		}
		m.geneses = append(m.geneses, g)
		m.genesisIDs[g.History()] = id
	}
	return id
}

// firstLog returns the log with which a genesis begins.
func (m *model) firstLog(g genesisID) logID {
	if m.firstLogs[g] == 0 {
		m.firstLogs[g] = m.addLog(&log{genesis: g})
	}
	return m.firstLogs[g]
}

// extend returns the log after an entry. It returns the same log if the entry has no effect, and 0
// if the state machine refuses it.
func (m *model) extend(id logID, o op) logID {
	l := m.logs[id]
	next, known := l.next[o]
	if !known {
		next = m.addLog(&log{
			parent:  id,
			last:    o,
			length:  l.length + 1,
			genesis: l.genesis,
		})
		l.next[o] = next
	}
	return next
}

func (m *model) addLog(l *log) logID {
	machine, err := m.replay(l)
	if err != nil {
		return 0
	}
	l.members = machine.Members()
	if l.last.kind == logentry.Replace && l.member(l.last.member).ID == 0 {
		return l.parent // the repair was recorded before
	}
	l.next = map[op]logID{}
	m.logs = append(m.logs, l)
	return logID(len(m.logs) - 1)
}

// replay applies a log to the real state machine, and returns the error of its last entry.
func (m *model) replay(l *log) (*statemachine.Machine, error) {
	if l.parent == 0 {
		return m.bootstrap(m.geneses[l.genesis]), nil
	}
	parent := m.logs[l.parent]
	machine, _ := m.replay(parent) // it was accepted before
	o := l.last
	if o.kind == 0 || o.kind == logentry.Admit && m.rules.format12 {
		return machine, nil
	}
	// Members are never seen to propose: that is the weakest evidence that they have started. The
	// older format needs that evidence to add a voter, so there every voter gives it.
	const term = 3
	index, _ := machine.Applied()
	proposer := parent.members[slices.IndexFunc(parent.members, logentry.MemberInfo.Votes)].ID
	if m.rules.format12 {
		for _, voter := range parent.members {
			index++
			origin := logentry.Origin{Proposer: voter.ID, Incarnation: 1, Sequence: index}
			machine.Apply(index, term, logentry.NewBatch(origin, nil), false)
		}
	}
	index++
	results, _ := machine.Apply(index, term, &logentry.Proposal{
		Origin: logentry.Origin{Proposer: proposer, Incarnation: 1, Sequence: index},
		Change: &logentry.MemberChange{Kind: o.kind, Member: logentry.MemberInfo{
			ID:       o.member,
			PeerURLs: []string{hostName(o.host)},
			Disk:     o.disk,
			Replaces: o.replaces,
		}},
	}, true)
	return machine, results[0].Err
}

func (m *model) bootstrap(g identity.Genesis) *statemachine.Machine {
	machine := statemachine.New()
	apply := func(e *logentry.Proposal) {
		index, _ := machine.Applied()
		machine.Apply(index+1, 1, e, false)
	}
	for host, id := range m.initial() {
		member := logentry.MemberInfo{ID: uint64(id), PeerURLs: []string{hostName(host)}}
		apply(&logentry.Proposal{
			Change: &logentry.MemberChange{Kind: logentry.AddVoter, Member: member},
		})
	}
	if m.rules.format12 {
		apply(&logentry.Proposal{Raise: format.Shadows})
		return machine
	}
	for _, e := range g.Proposals(m.initial()) {
		apply(e)
	}
	return machine
}

// isPrefix reports whether log b begins with log a.
func (m *model) isPrefix(a, b logID) bool {
	for b != 0 && b != a {
		b = m.logs[b].parent
	}
	return a == b
}
