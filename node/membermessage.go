package node

import (
	"encoding/binary"
	"fmt"
)

// newbornQuestion is what a member with an empty disk asks the other founding members. life tells its run from any other of this member.
type newbornQuestion struct{ life uint64 }

const newbornQuestionBytes = 1 + 8

func (q newbornQuestion) encode() []byte {
	return binary.LittleEndian.AppendUint64(append(make([]byte, 0, newbornQuestionBytes), kindNewborn), q.life)
}

func decodeNewbornQuestion(b []byte) (newbornQuestion, error) {
	if len(b) < newbornQuestionBytes {
		return newbornQuestion{}, errShortMessage
	}
	return newbornQuestion{life: binary.LittleEndian.Uint64(b[1:])}, nil
}

// newbornAnswer is what it is told.
type newbornAnswer struct {
	life uint64
	// knows: the one who answers knows that the one who asks has taken part in this cluster.
	knows bool
	// written: the one who answers has entries beyond those that found the cluster.
	written bool
	// term is the highest that the one who answers knows of; where it vouches, the one in which it leads.
	term uint64
	// vouched is the index of the entry by which a leader vouches for the one who asks; 0: it does not.
	vouched uint64
}

const newbornAnswerBytes = 1 + 8 + 1 + 8 + 8

func (a newbornAnswer) encode() []byte {
	b := append(make([]byte, 0, newbornAnswerBytes), kindNewbornAnswer)
	b = binary.LittleEndian.AppendUint64(b, a.life)
	flags := byte(0)
	if a.knows {
		flags |= 1
	}
	if a.written {
		flags |= 2
	}
	b = binary.LittleEndian.AppendUint64(append(b, flags), a.term)
	return binary.LittleEndian.AppendUint64(b, a.vouched)
}

func decodeNewbornAnswer(b []byte) (newbornAnswer, error) {
	if len(b) < newbornAnswerBytes {
		return newbornAnswer{}, errShortMessage
	}
	return newbornAnswer{life: binary.LittleEndian.Uint64(b[1:]), knows: b[9]&1 != 0, written: b[9]&2 != 0,
		term: binary.LittleEndian.Uint64(b[10:]), vouched: binary.LittleEndian.Uint64(b[18:])}, nil
}

// readyQuestion asks the leader whether a learner keeps up.
type readyQuestion struct{ incarnation, number, member uint64 }

const readyQuestionBytes = 1 + 3*8

func (q readyQuestion) encode() []byte {
	b := append(make([]byte, 0, readyQuestionBytes), kindReady)
	for _, v := range [...]uint64{q.incarnation, q.number, q.member} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	return b
}

func decodeReadyQuestion(b []byte) (readyQuestion, error) {
	if len(b) < readyQuestionBytes {
		return readyQuestion{}, errShortMessage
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
	b := append(make([]byte, 0, readyAnswerBytes), kindReadyAnswer)
	b = binary.LittleEndian.AppendUint64(b, a.incarnation)
	b = binary.LittleEndian.AppendUint64(b, a.number)
	if a.ready {
		return append(b, 1)
	}
	return append(b, 0)
}

func decodeReadyAnswer(b []byte) (readyAnswer, error) {
	if len(b) < readyAnswerBytes {
		return readyAnswer{}, errShortMessage
	}
	return readyAnswer{incarnation: binary.LittleEndian.Uint64(b[1:]), number: binary.LittleEndian.Uint64(b[9:]), ready: b[17] == 1}, nil
}

func (a *newbornAnswer) text() string {
	text := fmt.Sprintf("I know you: %v; the cluster lives: %v; the newest term is %d", a.knows, a.written, a.term)
	if a.vouched != 0 {
		text += fmt.Sprintf("; I lead, and vouch for you in entry %d", a.vouched)
	}
	return text
}

// describeProbeResponse renders a response to an uninitialized member for traces.
func describeProbeResponse(payload []byte) (string, error) {
	a, err := decodeNewbornAnswer(payload)
	return a.text(), err
}
