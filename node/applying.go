package node

import (
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine"
)

// applying are the committed entries that are on their way into the machine, in their order. An entry
// that needs values which are not in memory waits until a lane has read them, and later entries wait
// behind it. The turn goes on.
type applying struct {
	queue   []applyRequest
	reading bool
	scratch statemachine.Scratch // for the entry that is being applied
	// inVain is how often values for the first entry could not be read.
	inVain int
	// lost: the first entry needs a value that no member can tell any more.
	lost bool
}

// applyRequest is what one of raft's messages asks for.
type applyRequest struct {
	entries   []*raftpb.Entry
	responses []*raftpb.Message // once all are applied
}

// applyEntries takes one MsgStorageApply.
func (m *Member) applyEntries(msg *raftpb.Message) {
	m.applying.queue = append(m.applying.queue, applyRequest{msg.GetEntries(), msg.GetResponses()})
	m.applyOn()
}

var markAppliedBySnapshot = mark.Rare("entries that waited for values are in a received snapshot")

// drop forgets the entries that wait, as raft has taken a snapshot that holds them. Raft has that
// snapshot's configuration from now on, and an older change must not be applied to it. Raft is
// still told that the entries are done with.
func (a *applying) drop() {
	markAppliedBySnapshot.HitIf(len(a.queue) > 0)
	for i := range a.queue {
		a.queue[i].entries = nil
	}
}

// applyOn applies what can be applied now.
func (m *Member) applyOn() {
	a := &m.applying
	for len(a.queue) > 0 && !a.reading && m.failed == nil {
		r := &a.queue[0]
		for ; len(r.entries) > 0; r.entries = r.entries[1:] {
			if !m.apply(r.entries[0]) || m.failed != nil {
				return
			}
		}
		responses := r.responses
		a.inVain, a.lost = 0, false // they may be about an entry that was dropped
		last := len(a.queue) - 1    // the queue is short, and its memory serves again
		copy(a.queue, a.queue[1:])
		a.queue[last] = applyRequest{}
		a.queue = a.queue[:last]
		applied, _ := m.machine.Applied()
		m.entries.trim(applied, m.config.CatchUpEntries, m.catchUpBytes()) // most followers should have those that go
		m.deliver(responses)
	}
}

// awaits says whether an entry has to wait for values, and has them read.
func (m *Member) awaits(e *statemachine.Envelope, want bool) bool {
	a := &m.applying
	absent := m.machine.Needs(e, want && a.inVain < answerTries)
	if len(absent) == 0 || a.lost {
		a.inVain, a.lost = 0, false
		return false
	}
	a.reading = true
	machine := m.machine
	var unread *statemachine.ValueError
	m.ports.ValueLane.Run(func() {
		for i := range absent {
			if err := absent[i].Read(); err != nil {
				errors.As(err, &unread)
			}
		}
	}, func() {
		if m.failed == nil && m.machine == machine {
			machine.Bring(absent)
			if unread != nil {
				m.awaitMended(unread)
				return
			}
		}
		m.resumeApplying()
	})
	return true
}

// resumeApplying goes on after a wait for values. That is in the midst of a turn, so it publishes:
// see handleReadyWithin.
func (m *Member) resumeApplying() {
	m.applying.reading = false
	m.applyOn()
	m.publish()
}

var markNeedsDamaged = mark.Rare("an entry waits for a value that is damaged on this member's disk")

// awaitMended looks at the first entry again when the others have been asked for a value.
func (m *Member) awaitMended(unread *statemachine.ValueError) {
	markNeedsDamaged.Hit()
	a := &m.applying
	a.inVain++
	m.mending.await(unread, func() {
		m.ports.Clock.After(m.config.TickInterval, func() {
			a.lost = m.mending.lost(unread)
			m.resumeApplying()
		})
	})
}

// answerTries is how often values are read that only an entry's answer has. Then the entry is applied
// all the same, and whoever asked gets the error. An entry whose effect depends on a value waits until
// some member has it, or it is lost for good.
const answerTries = 2

var markRefusedAlone = mark.Rare("a member that is alone refuses a request, as it depends on a value that is lost")

// undecided says whether the last entry had a request refused that depends on a lost value. That is an
// error where there are other members: they may have carried it out, so this one's state is not theirs
// any more. Where there are none, the refusal is what counts.
func undecided(machine *statemachine.Machine) (refused bool, err error) {
	err = machine.Undecided()
	if err == nil || len(machine.Members()) > 1 {
		return false, err
	}
	markRefusedAlone.Hit()
	return true, nil
}
