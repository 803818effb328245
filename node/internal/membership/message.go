package membership

import (
	"encoding/binary"
	"fmt"

	"github.com/detcd/detcd/node/internal/wire"
)

// In the layouts below, sizes are in bytes and numbers are little-endian.

// Probe is the message with which an uninitialized member asks a peer about the cluster.
//
//	wire.KindProbe (1) | life (8)
type Probe struct {
	// Life is the sender's Config.Life, which identifies its run.
	Life uint64
}

const newbornQuestionBytes = 1 + 8

// Encode returns the probe as a peer message.
func (q Probe) Encode() []byte {
	b := append(make([]byte, 0, newbornQuestionBytes), wire.KindProbe)
	return binary.LittleEndian.AppendUint64(b, q.Life)
}

func decodeNewbornQuestion(b []byte) (Probe, error) {
	if len(b) < newbornQuestionBytes {
		return Probe{}, wire.ErrShortMessage
	}
	return Probe{Life: binary.LittleEndian.Uint64(b[1:])}, nil
}

// ProbeResp is the response to a Probe.
//
//	wire.KindProbeResp (1) | life (8) | flags (1) | term (8) | admitted at (8)
type ProbeResp struct {
	// Life is that of the probe.
	Life uint64
	// knows is set if the prober is known to have participated in this cluster. It is flag 1.
	knows bool
	// Bootstrapped is set if the responder has entries beyond the bootstrap entries. It is flag 2.
	Bootstrapped bool
	// Term is the responder's term. If a leader admits the prober, it is the term of the admission.
	Term uint64
	// AdmittedAt is the index at which the prober is admitted, or 0 if it is not.
	AdmittedAt uint64
}

const newbornAnswerBytes = 1 + 8 + 1 + 8 + 8

// Encode returns the response as a peer message.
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

// DecodeProbeResp is the inverse of ProbeResp.Encode. It does not check the message kind.
func DecodeProbeResp(b []byte) (ProbeResp, error) {
	if len(b) < newbornAnswerBytes {
		return ProbeResp{}, wire.ErrShortMessage
	}
	return ProbeResp{
		Life:         binary.LittleEndian.Uint64(b[1:]),
		knows:        b[9]&1 != 0,
		Bootstrapped: b[9]&2 != 0,
		Term:         binary.LittleEndian.Uint64(b[10:]),
		AdmittedAt:   binary.LittleEndian.Uint64(b[18:]),
	}, nil
}

// DescribeProbeResp renders an encoded ProbeResp for traces.
func DescribeProbeResp(payload []byte) (string, error) {
	a, err := DecodeProbeResp(payload)
	return a.text(), err
}

func (a *ProbeResp) text() string {
	text := fmt.Sprintf("I know you: %v; the cluster lives: %v; the newest term is %d",
		a.knows, a.Bootstrapped, a.Term)
	if a.AdmittedAt != 0 {
		text += fmt.Sprintf("; I lead, and vouch for you in entry %d", a.AdmittedAt)
	}
	return text
}

// readyQuestion asks the leader whether the learner member has caught up. The sender's incarnation
// and batch number identify the request.
//
//	wire.KindLearnerCheck (1) | incarnation (8) | number (8) | member (8)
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

// readyAnswer is the leader's response to a readyQuestion.
//
//	wire.KindLearnerCheckResp (1) | incarnation (8) | number (8) | ready (1)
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
	return readyAnswer{
		incarnation: binary.LittleEndian.Uint64(b[1:]),
		number:      binary.LittleEndian.Uint64(b[9:]),
		ready:       b[17] == 1,
	}, nil
}
