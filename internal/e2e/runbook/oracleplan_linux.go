package runbook

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// action is one operator action. Its text is "VERB [mN] [ARG]":
//
//	bootstrap static|grown    three members at once, or m1 alone, as kubeadm does
//	stop, kill, restart mN    a killed member is restarted automatically
//	upgrade mN                installs this release; the machine ran the previous one until then
//	wipe mN PATH              see wipePaths; a running member is restarted on the remaining data
//	remove, promote mN
//	add mN voter|learner|late a late voter is not started yet
//	snapshot
//	restore [mN] TOKEN        all members but mN, which stays stopped with its old data
//	force mN                  starts with --force-new-cluster, then unsets it without a restart
//
// Routine administration leaves the members as they are:
//
//	auth                      enables authentication; clients already have their credentials
//	password                  sets the password that the applications already have
//	grant                     gives the applications another role
//	regrant role|permission   revokes their access, and grants it again at once
//	compact
//	defrag, move-leader mN
//	rotate mN                 replaces the member's certificate
//	fill mN                   its disk is full until the applications have been checked
type action struct {
	verb    string
	machine int // 0: none
	arg     string
}

func (a action) String() string {
	if a.machine == 0 {
		return strings.TrimSpace(a.verb + " " + a.arg)
	}
	return strings.TrimSpace(fmt.Sprintf("%s m%d %s", a.verb, a.machine, a.arg))
}

// wipePaths are the paths that operators delete, relative to the data directory.
var wipePaths = []string{".", "*", "member", "member/*", "member/wal"}

// firstToken is the cluster token of the bootstrap.
const firstToken = "first"

// sequence is a list of actions. Its text separates them by semicolons.
type sequence []action

func (s sequence) String() string {
	var all []string
	for _, a := range s {
		all = append(all, a.String())
	}
	return strings.Join(all, "; ")
}

func parseSequence(text string) (s sequence) {
	for actionText := range strings.SplitSeq(text, ";") {
		verb, rest, _ := strings.Cut(strings.TrimSpace(actionText), " ")
		a := action{verb: verb}
		for word := range strings.FieldsSeq(rest) {
			if _, err := fmt.Sscanf(word, "m%d", &a.machine); err != nil {
				a.arg = word
			}
		}
		s = append(s, a)
	}
	return s
}

const oracleMachines = 4

// diskState describes a machine's data directory.
type diskState int

const (
	unused  diskState = iota // no data yet of this machine's current or next member
	current                  // the cluster's data
	wiped
	foreign // the data of a removed member, or from before a restore
)

// expectedMachine is a machine's state as an etcd operator expects it.
type expectedMachine struct {
	member, learner bool
	enabled         bool // systemd keeps it running
	disk            diskState
	bootstraps      bool // it has --initial-cluster-state=new
	refused         bool // since its wipe, it has run while a peer that knows it was up
}

func (m expectedMachine) votes() bool           { return m.member && !m.learner }
func (m expectedMachine) isVoterWithData() bool { return m.votes() && m.disk == current }
func (m expectedMachine) healthy() bool         { return m.member && m.enabled && m.disk <= current }
func (m expectedMachine) serves() bool          { return m.votes() && m.healthy() }
func (m expectedMachine) isMember() bool        { return m.member }

// expectation models the cluster during a sequence, by etcd's rules. It never queries a server, so
// a seed gives detcd and etcd the same sequence.
type expectation struct {
	machines    [1 + oracleMachines]expectedMachine // by number
	hasSnapshot bool
	auth        bool
}

// where returns the numbers of the matching machines.
func (e *expectation) where(match func(expectedMachine) bool) (numbers []int) {
	for i := 1; i <= oracleMachines; i++ {
		if match(e.machines[i]) {
			numbers = append(numbers, i)
		}
	}
	return numbers
}

func (e *expectation) count(match func(expectedMachine) bool) int { return len(e.where(match)) }

func (e *expectation) hasQuorum() bool {
	return 2*e.count(expectedMachine.serves) > e.count(expectedMachine.votes) &&
		e.hasRunningVoterWithData()
}

// hasRunningVoterWithData reports whether a voter runs with the cluster's data.
func (e *expectation) hasRunningVoterWithData() bool {
	return e.count(func(m expectedMachine) bool { return m.isVoterWithData() && m.enabled }) > 0
}

// after returns the expectation once an action has settled.
func (e expectation) after(a action) expectation {
	m := &e.machines[a.machine]
	initialMember := expectedMachine{member: true, enabled: true, disk: current, bootstraps: true}
	switch a.verb {
	case "bootstrap":
		e.machines[1] = initialMember
		if a.arg == "static" {
			e.machines[2] = initialMember
			e.machines[3] = initialMember
		}
	case "stop", "restart":
		m.enabled = a.verb == "restart"
	case "wipe":
		m.disk = wiped
		m.refused = false
	case "remove":
		m.leave()
	case "add":
		*m = expectedMachine{member: true, learner: a.arg == "learner", enabled: a.arg != "late"}
	case "promote":
		m.learner = false
	case "snapshot":
		e.hasSnapshot = true
	case "auth":
		e.auth = true
	case "restore":
		for i := range e.machines {
			e.machines[i].enabled = false
			if e.machines[i].member && i != a.machine {
				e.machines[i] = initialMember
			}
		}
		m.disk = foreign
	case "force":
		for i := range e.machines {
			e.machines[i].enabled = i == a.machine
			if i != a.machine {
				e.machines[i].leave()
			}
		}
	}
	for i := range e.machines {
		m := &e.machines[i]
		if m.healthy() && e.hasQuorum() {
			m.disk = current
		}
		m.refused = m.refused || m.disk == wiped && m.member && m.enabled && e.hasRunningVoterWithData()
	}
	return e
}

func (m *expectedMachine) leave() {
	m.member = false
	m.learner = false
	if m.disk == current {
		m.disk = foreign
	}
}

// allows reports whether an action makes sense, and etcd's membership checks would accept it.
func (e *expectation) allows(a action) bool {
	m := e.machines[a.machine]
	next := e.after(a)
	if !next.withinGuarantees() {
		return false
	}
	allServe := e.count(expectedMachine.serves) == e.count(expectedMachine.votes)
	switch a.verb {
	case "stop", "kill":
		return m.enabled
	case "restart":
		return m.member || m.disk != unused
	case "wipe":
		return m.disk == current || m.disk == foreign && !m.member
	case "remove":
		return m.member && e.hasQuorum() && next.hasQuorum()
	case "add":
		learners := next.count(func(m expectedMachine) bool { return m.learner })
		return !m.member && m.disk != foreign && allServe && learners <= 1
	case "promote":
		return m.learner && m.healthy() && e.hasQuorum()
	case "snapshot":
		return e.hasQuorum()
	case "fill":
		rest := e.after(action{verb: "stop", machine: a.machine})
		return rest.hasQuorum()
	case "restore":
		canBeLeftOut := m.isVoterWithData() && e.count(expectedMachine.isVoterWithData) >= 3
		return e.hasSnapshot && (a.machine == 0 || canBeLeftOut)
	case "force":
		return m.isVoterWithData()
	}
	return true
}

// withinGuarantees is false in the states that are documented to risk a second cluster or the loss
// of all data.
func (e *expectation) withinGuarantees() bool {
	mayBootstrap := func(m expectedMachine) bool {
		return m.enabled && m.disk == wiped && m.bootstraps && !m.refused
	}
	runsOnForeignData := func(m expectedMachine) bool { return m.enabled && m.disk == foreign }
	return e.count(mayBootstrap) == 0 && e.count(runsOnForeignData) <= 1 &&
		e.count(expectedMachine.isVoterWithData) > 0
}

// cleanup returns the actions that lead to at least three healthy voters, by etcd's procedures.
func (e expectation) cleanup() (s sequence) {
	do := func(a action) {
		s = append(s, a)
		e = e.after(a)
	}
	each := func(verb string, match func(expectedMachine) bool) {
		for _, i := range e.where(match) {
			do(action{verb: verb, machine: i})
		}
	}
	each("restart", func(m expectedMachine) bool { return m.disk == current && !m.enabled })
	each("restart", func(m expectedMachine) bool { return m.member && m.disk == unused && !m.enabled })
	if !e.hasQuorum() {
		do(action{verb: "force", machine: e.where(expectedMachine.isVoterWithData)[0]})
	}
	each("remove", func(m expectedMachine) bool { return m.member && !m.healthy() })
	each("promote", func(m expectedMachine) bool { return m.learner })
	for i := 1; e.count(expectedMachine.votes) < 3; i++ {
		if e.machines[i].disk == foreign {
			do(action{verb: "stop", machine: i})
			do(action{"wipe", i, wipePaths[len(s)%len(wipePaths)]})
		}
		if !e.machines[i].member {
			do(action{"add", i, "voter"})
		}
	}
	return s
}

// Grown is the sequence that grows one member to three, as kubeadm does.
const Grown = "bootstrap grown; add m2 learner; promote m2; add m3 learner; promote m3"

// DrawSequence returns a seed's random bootstrap and at least ten actions, with routine
// administration between them.
func DrawSequence(seed uint64) string {
	random := rand.New(rand.NewPCG(seed, 0))
	pick := func(all ...string) string { return all[random.IntN(len(all))] }
	s := parseSequence(pick("bootstrap static", Grown))
	var e expectation
	for _, a := range s {
		e = e.after(a)
	}
	var outdated []int
	if random.IntN(4) == 0 {
		outdated = random.Perm(3)
	}
	for end := len(s) + 10; len(s) < end || len(outdated) > 0; {
		a := action{machine: 1 + random.IntN(oracleMachines)}
		a.verb = pick("stop", "kill", "restart", "restart", "wipe", "wipe", "wipe", "remove", "remove",
			"add", "add", "add", "add", "promote", "promote", "snapshot", "restore", "restore", "force")
		// The previous release is not under test, so the upgrade precedes the disasters.
		if len(outdated) > 0 && slices.Contains([]string{"wipe", "restore", "force"}, a.verb) {
			a = action{verb: "upgrade", machine: 1 + outdated[0]}
			outdated = outdated[1:]
		}
		switch a.verb {
		case "wipe":
			a.arg = pick(wipePaths...)
		case "add":
			a.arg = pick("voter", "learner", "late")
		case "snapshot":
			a.machine = 0
		case "restore":
			a.machine *= random.IntN(2)
			a.arg = pick(firstToken, fmt.Sprint("token", len(s)))
		}
		if e.allows(a) && a != s[len(s)-1] {
			s = append(s, a)
			e = e.after(a)
		}
	}
	return s.withAdministration(rand.New(rand.NewPCG(seed, 1))).String()
}

// withAdministration inserts up to two routine actions after each one, from the last upgrade on.
func (s sequence) withAdministration(random *rand.Rand) (all sequence) {
	routine := parseSequence("password; password; grant; regrant role; regrant permission; " +
		"compact; compact; defrag m1; move-leader m1; rotate m1; fill m1; fill m1; fill m1")
	var e expectation
	for i, a := range s {
		all = append(all, a)
		e = e.after(a)
		mixed := slices.ContainsFunc(s[i+1:], func(a action) bool { return a.verb == "upgrade" })
		if mixed || !e.hasQuorum() {
			continue
		}
		serving := e.where(expectedMachine.serves)
		for range random.IntN(3) {
			a := routine[random.IntN(len(routine))]
			if a.machine != 0 {
				a.machine = serving[random.IntN(len(serving))]
			}
			if !e.auth && slices.Contains([]string{"password", "grant", "regrant"}, a.verb) {
				a = action{verb: "auth"}
			}
			if e.allows(a) && a != all[len(all)-1] {
				all = append(all, a)
				e = e.after(a)
			}
		}
	}
	return all
}
