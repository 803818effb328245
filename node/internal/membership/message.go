package membership

import (
	"encoding/binary"
	"fmt"

	"github.com/detcd/detcd/node/internal/wire"
)

// Probe is what a member with an empty disk asks the other founding members. life tells its run from any other of this member.
type Probe struct{ Life uint64 }

const newbornQuestionBytes = 1 + 8

func (q Probe) Encode() []byte {
	return binary.LittleEndian.AppendUint64(append(make([]byte, 0, newbornQuestionBytes), wire.KindProbe), q.Life)
}

func decodeNewbornQuestion(b []byte) (Probe, error) {
	if len(b) < newbornQuestionBytes {
		return Probe{}, wire.ErrShortMessage
	}
	return Probe{Life: binary.LittleEndian.Uint64(b[1:])}, nil
}

// ProbeResp is what it is told.
type ProbeResp struct {
	Life uint64
	// knows: the one who answers knows that the one who asks has taken part in this cluster.
	knows bool
	// written: the one who answers has entries beyond those that found the cluster.
	Bootstrapped bool
	// Term is the highest that the one who answers knows of; where it vouches, the one in which it leads.
	Term uint64
	// AdmittedAt is the index of the entry by which a leader vouches for the one who asks; 0: it does not.
	AdmittedAt uint64
}

const newbornAnswerBytes = 1 + 8 + 1 + 8 + 8

func (a ProbeResp) Encode() []byte {
	b := append(make([]byte, 0, newbornAnswerBytes), wire.KindProbeResp)
	b = binary.LittleEndian.AppendUint64(b, a.Life)
	flags := byte(0)
	if a.knows {
		flags |= 1
	}
	if a.Bootstrapped {
		flags |= 2
	}
	b = binary.LittleEndian.AppendUint64(append(b, flags), a.Term)
	return binary.LittleEndian.AppendUint64(b, a.AdmittedAt)
}

func DecodeProbeResp(b []byte) (ProbeResp, error) {
	if len(b) < newbornAnswerBytes {
		return ProbeResp{}, wire.ErrShortMessage
	}
	return ProbeResp{Life: binary.LittleEndian.Uint64(b[1:]), knows: b[9]&1 != 0, Bootstrapped: b[9]&2 != 0,
		Term: binary.LittleEndian.Uint64(b[10:]), AdmittedAt: binary.LittleEndian.Uint64(b[18:])}, nil
}

// readyQuestion asks the leader whether a learner keeps up.
type readyQuestion struct{ incarnation, number, member uint64 }

const readyQuestionBytes = 1 + 3*8

func (q readyQuestion) encode() []byte {
	b := append(make([]byte, 0, readyQuestionBytes), wire.KindLearnerCheck)
	for _, v := range [...]uint64{q.incarnation, q.number, q.member} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	return b
}

func decodeReadyQuestion(b []byte) (readyQuestion, error) {
	if len(b) < readyQuestionBytes {
		return readyQuestion{}, wire.ErrShortMessage
	}
	u := func(i int) uint64 { return binary.LittleEndian.Uint64(b[1+8*i:]) }
	return readyQuestion{incarnation: u(0), number: u(1), member: u(2)}, nil
}

// readyAnswer is what the leader says of it.
type readyAnswer struct {
	incarnation, number uint64
	ready               bool
}

const readyAnswerBytes = 1 + 2*8 + 1

func (a readyAnswer) encode() []byte {
	b := append(make([]byte, 0, readyAnswerBytes), wire.KindLearnerCheckResp)
	b = binary.LittleEndian.AppendUint64(b, a.incarnation)
	b = binary.LittleEndian.AppendUint64(b, a.number)
	if a.ready {
		return append(b, 1)
	}
	return append(b, 0)
}

func decodeReadyAnswer(b []byte) (readyAnswer, error) {
	if len(b) < readyAnswerBytes {
		return readyAnswer{}, wire.ErrShortMessage
	}
	return readyAnswer{incarnation: binary.LittleEndian.Uint64(b[1:]), number: binary.LittleEndian.Uint64(b[9:]), ready: b[17] == 1}, nil
}

func (a *ProbeResp) text() string {
	text := fmt.Sprintf("I know you: %v; the cluster lives: %v; the newest term is %d", a.knows, a.Bootstrapped, a.Term)
	if a.AdmittedAt != 0 {
		text += fmt.Sprintf("; I lead, and vouch for you in entry %d", a.AdmittedAt)
	}
	return text
}

// DescribeProbeResp renders a response to an uninitialized member for traces.
func DescribeProbeResp(payload []byte) (string, error) {
	a, err := DecodeProbeResp(payload)
	return a.text(), err
}
