package porttest

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

// Message is a received message or, if Formats is set, a handshake.
type Message struct {
	From    port.MemberID
	Payload []byte
	Formats *port.Formats
}

// Endpoints are members 1 to n of the network under test, before any SetPeers.
type Endpoints struct {
	// Networks holds the members' ports, in order.
	Networks []port.Network
	// URLs returns a member's peer URLs.
	URLs func(id port.MemberID) []string
	// Arrived returns the messages and handshakes that a member has received, in order.
	Arrived func(id port.MemberID) []Message
	// SetBitFlips turns frequent bit flips in transit on or off.
	SetBitFlips func(on bool)
	// Advance advances time a little.
	Advance func()
}

// maxAttempts is how often a test calls Advance while it waits for a required event.
const maxAttempts = 10000

// TestNetwork tests the contract of port.Network. join returns n members on a network that
// eventually delivers a message that is resent.
func TestNetwork(t *testing.T, newNetwork func(t *testing.T, n int) Endpoints) {
	for _, c := range []struct {
		name string
		run  func(t *testing.T, s Endpoints)
	}{
		{"MessagesArriveAsSent", messagesArrive},
		{"CorruptedMessagesAreDropped", corruptedIsDropped},
		{"UnknownMembersAreLostMessages", unknownIsLost},
		{"NothingArrivesBeforeSetPeers", nothingBeforeSetPeers},
		{"RemovedMemberIsCutOff", removedIsCutOff},
		{"UnlistedMemberIsAccepted", unlistedIsAccepted},
		{"OutdatedMemberIsCutOff", outdatedIsCutOff},
	} {
		t.Run(c.name, func(t *testing.T) { c.run(t, newNetwork(t, 3)) })
	}
}

// setPeers passes the member list to the members in to.
func (s Endpoints) setPeers(members []port.MemberID, to ...port.MemberID) {
	var peers []port.Peer
	for _, id := range members {
		peers = append(peers, port.Peer{ID: id, URLs: s.URLs(id)})
	}
	for _, id := range to {
		s.Networks[id-1].SetPeers(peers)
	}
}

// arrived reports whether a member has received a payload from another.
func (s Endpoints) arrived(from, to port.MemberID, payload []byte) bool {
	for _, m := range s.Arrived(to) {
		if m.From == from && m.Formats == nil && bytes.Equal(m.Payload, payload) {
			return true
		}
	}
	return false
}

// sendUntilReceived resends the payload until it arrives.
func (s Endpoints) sendUntilReceived(t *testing.T, from, to port.MemberID, class port.Class, payload []byte) {
	t.Helper()
	for range maxAttempts {
		s.Networks[from-1].Send(to, class, bytes.Clone(payload))
		s.Advance()
		if s.arrived(from, to, payload) {
			return
		}
	}
	t.Fatalf("of %d messages of %d bytes and class %d from %d to %d none arrived", maxAttempts, len(payload), class, from, to)
}

var allMembers = []port.MemberID{1, 2, 3}

func messagesArrive(t *testing.T, s Endpoints) {
	s.setPeers(allMembers, allMembers...)
	sent := map[string]bool{}
	for _, from := range allMembers {
		for _, to := range allMembers {
			if from == to {
				continue
			}
			for class := port.Urgent; class <= port.Bulk; class++ {
				for _, n := range []int{0, 1, 100_000} {
					payload := append(fmt.Appendf(nil, "%d to %d, class %d, %d bytes", from, to, class, n), make([]byte, n)...)
					sent[string(payload)] = true
					s.sendUntilReceived(t, from, to, class, payload)
				}
			}
		}
	}
	for _, to := range allMembers {
		for _, m := range s.Arrived(to) {
			if m.Formats != nil {
				continue
			}
			if !sent[string(m.Payload)] || !bytes.HasPrefix(m.Payload, fmt.Appendf(nil, "%d to %d,", m.From, to)) {
				t.Errorf("%.40q came to %d from %d, which never sent it there", m.Payload, to, m.From)
			}
		}
	}
}

// corruptedIsDropped checks that no corrupted message is delivered, and that delivery resumes after
// the bit flips end.
func corruptedIsDropped(t *testing.T, s Endpoints) {
	s.setPeers(allMembers, allMembers...)
	s.sendUntilReceived(t, 1, 2, port.Normal, []byte("before"))
	sent := map[string]bool{"before": true, "after": true}
	s.SetBitFlips(true)
	for i := range 300 {
		payload := append(fmt.Appendf(nil, "message %d ", i), bytes.Repeat([]byte{byte(i)}, 1000)...)
		sent[string(payload)] = true
		s.Networks[0].Send(2, port.Class(i%3), payload)
		s.Advance()
	}
	s.SetBitFlips(false)
	s.sendUntilReceived(t, 1, 2, port.Normal, []byte("after"))
	for _, m := range s.Arrived(2) {
		if m.Formats == nil && !sent[string(m.Payload)] {
			t.Errorf("%.40q (%d bytes) arrived, but was never sent", m.Payload, len(m.Payload))
		}
	}
}

func unknownIsLost(t *testing.T, s Endpoints) {
	s.setPeers(allMembers, allMembers...)
	s.Networks[0].Send(99, port.Normal, []byte("to nobody"))
	s.Networks[0].Send(0, port.Normal, []byte("to nobody"))
	s.sendUntilReceived(t, 1, 2, port.Normal, []byte("to somebody"))
	for _, id := range allMembers {
		for _, from := range allMembers {
			if s.arrived(from, id, []byte("to nobody")) {
				t.Errorf("a message to an unknown member arrived at %d", id)
			}
		}
	}
}

func nothingBeforeSetPeers(t *testing.T, s Endpoints) {
	s.setPeers(allMembers, 1, 3)
	for range 20 {
		s.Networks[0].Send(2, port.Urgent, []byte("early"))
		s.Advance()
	}
	if s.arrived(1, 2, []byte("early")) {
		t.Error("a member received a message before SetPeers")
	}
	s.sendUntilReceived(t, 1, 3, port.Urgent, []byte("in time"))
	s.setPeers(allMembers, 2)
	s.sendUntilReceived(t, 1, 2, port.Urgent, []byte("in time"))
}

// unlistedIsAccepted checks that member 1, which lists only member 2, accepts member 3.
func unlistedIsAccepted(t *testing.T, s Endpoints) {
	s.setPeers([]port.MemberID{1, 2}, 1)
	s.setPeers(allMembers, 2, 3)
	s.sendUntilReceived(t, 3, 1, port.Normal, []byte("question"))
	s.sendUntilReceived(t, 1, 3, port.Normal, []byte("answer"))
	if s.Networks[0].ConnectedFor(3) == 0 {
		t.Error("two members that have exchanged messages are not connected")
	}
}

// removedIsCutOff marks member 3 as removed on member 1 only. They exchange no messages, but both
// still reach member 2.
func removedIsCutOff(t *testing.T, s Endpoints) {
	s.setPeers(allMembers, allMembers...)
	s.sendUntilReceived(t, 1, 3, port.Normal, []byte("before"))
	s.sendUntilReceived(t, 3, 1, port.Normal, []byte("before"))
	s.Networks[0].SetPeers([]port.Peer{{ID: 1, URLs: s.URLs(1)}, {ID: 2, URLs: s.URLs(2)}, {ID: 3, Removed: true}})
	for i := range 20 {
		s.Networks[0].Send(3, port.Normal, []byte("removed"))
		s.Networks[2].Send(1, port.Normal, []byte("removed"))
		payload := fmt.Appendf(nil, "note %d", i)
		s.sendUntilReceived(t, 1, 2, port.Normal, payload)
		s.sendUntilReceived(t, 2, 3, port.Normal, payload)
		s.sendUntilReceived(t, 3, 2, port.Normal, payload)
	}
	if s.arrived(1, 3, []byte("removed")) {
		t.Error("member 1 sent to a removed member")
	}
	if s.arrived(3, 1, []byte("removed")) {
		t.Error("member 1 received from a removed member")
	}
	if s.Networks[0].ConnectedFor(3) != 0 {
		t.Error("member 1 is connected to a removed member")
	}
	s.setPeers(allMembers, 1)
	s.sendUntilReceived(t, 1, 3, port.Normal, []byte("after"))
	s.sendUntilReceived(t, 3, 1, port.Normal, []byte("after"))
}

var (
	older    = port.Formats{Reads: format.Range{Oldest: 1, Newest: 1}, Needs: 1}
	newer    = port.Formats{Reads: format.Range{Oldest: 1, Newest: 2}, Needs: 1}
	upgraded = port.Formats{Reads: format.Range{Oldest: 1, Newest: 2}, Needs: 2}
	formats  = []port.Formats{newer, newer, older}
)

// outdatedIsCutOff upgrades member 1 to a format version that member 3 cannot read. They exchange
// no messages until 3 is upgraded, but both still reach member 2.
func outdatedIsCutOff(t *testing.T, s Endpoints) {
	for i, f := range formats {
		s.Networks[i].SetFormats(f)
	}
	s.setPeers(allMembers, allMembers...)
	for _, from := range allMembers {
		for _, to := range allMembers {
			if from != to {
				s.sendUntilReceived(t, from, to, port.Normal, []byte("before"))
				s.checkHandshake(t, from, to, []byte("before"), formats[from-1])
			}
		}
	}
	s.Networks[0].SetFormats(upgraded)
	for i := range 20 {
		s.Networks[0].Send(3, port.Normal, []byte("outdated"))
		s.Networks[2].Send(1, port.Normal, []byte("outdated"))
		payload := fmt.Appendf(nil, "note %d", i)
		s.sendUntilReceived(t, 1, 2, port.Normal, payload)
		s.sendUntilReceived(t, 2, 1, port.Normal, payload)
		s.sendUntilReceived(t, 2, 3, port.Normal, payload)
		s.sendUntilReceived(t, 3, 2, port.Normal, payload)
	}
	if s.arrived(1, 3, []byte("outdated")) {
		t.Error("member 1 sent to an outdated member")
	}
	if s.arrived(3, 1, []byte("outdated")) {
		t.Error("member 1 received from an outdated member")
	}
	s.awaitHandshake(t, 1, 3, upgraded)
	s.Networks[2].SetFormats(newer)
	for _, p := range [][2]port.MemberID{{1, 3}, {3, 1}} {
		s.sendUntilReceived(t, p[0], p[1], port.Normal, []byte("after"))
	}
	s.checkHandshake(t, 3, 1, []byte("after"), newer)
}

// checkHandshake checks the last handshake that a member received before a payload.
func (s Endpoints) checkHandshake(t *testing.T, from, to port.MemberID, payload []byte, want port.Formats) {
	t.Helper()
	var got *port.Formats
	for _, m := range s.Arrived(to) {
		switch {
		case m.From != from:
		case m.Formats != nil:
			got = m.Formats
		case bytes.Equal(m.Payload, payload):
			if got == nil || *got != want {
				t.Errorf("before %d received %q from %d, the last handshake was %+v, want %+v", to, payload, from, got, want)
			}
			return
		}
	}
}

// awaitHandshake advances time until a member has received a handshake.
func (s Endpoints) awaitHandshake(t *testing.T, from, to port.MemberID, want port.Formats) {
	t.Helper()
	for range maxAttempts {
		for _, m := range s.Arrived(to) {
			if m.From == from && m.Formats != nil && *m.Formats == want {
				return
			}
		}
		s.Advance()
	}
	t.Fatalf("%d received no handshake from %d with %+v", to, from, want)
}
