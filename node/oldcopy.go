package node

import (
	"bytes"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine"
)

// A member whose data was put back from an old copy lives a part of its life twice: its incarnation, and the numbers of its requests, are those of
// the run that came after the copy. What that run has proposed may be in the log of the others still. It must not be taken for what this run has
// proposed: a client would be told that its request was applied, where it was another one. A leader that was there all the time finds such a
// member out (see contradicts). Where all have started again, the member itself does.

// foreign says of an envelope in an entry of that term that it names this run of this member, or a later one, but is not what this run has proposed. Two
// runs may ask for the same with the same number: then the term tells them apart, as all have started again since the former.
func (p *proposals) foreign(b *statemachine.Envelope, term uint64, encoded []byte) bool {
	if b.Proposer != uint64(p.config.ID) || b.Incarnation < p.incarnation {
		return false
	}
	if b.Incarnation > p.incarnation || b.Sequence > p.window.newest {
		return true
	}
	f := p.window.unanswered(b.Sequence)
	return f != nil && (!f.load.left || term < f.load.since || !bytes.Equal(f.load.encoded, encoded))
}

// seenBeyond says whether the state has batches of this run, or of a later one, that this run has not proposed.
func (p *proposals) seenBeyond() bool {
	return p.machine.SeenBeyond(uint64(p.config.ID), p.incarnation, p.window.newest)
}

var markOldCopy = mark.Rare("a member finds out that its data is an old copy, by a request that it has not made")

// endAsOldCopy ends the member, whose data is not its newest.
func (p *proposals) endAsOldCopy(seen string) {
	markOldCopy.Hit()
	p.halt(fmt.Errorf("%w: %s that it has not made in this run (incarnation %d, up to number %d): its data directory is an old copy. %s", ErrStaleData, seen,
		p.incarnation, p.window.newest, staleDataAdvice))
}

// logCheck keeps an old copy from proposing before a heartbeat exposes it. Its request would carry
// the incarnation that the right data directory uses next, which would then be refused as stale.
type logCheck uint8

const (
	logUnchecked logCheck = iota
	logSuspect            // the leader assumed a longer log: the member lags, or is an old copy
	logAccepted           // a heartbeat has not contradicted the log
)

// checkLog updates logCheck from a Raft message that has not exposed the member.
func (p *peers) checkLog(msg *raftpb.Message) {
	if p.logCheck == logAccepted || msg.GetTerm() < p.term {
		return
	}
	switch msg.GetType() {
	case raftpb.MsgHeartbeat:
		p.logCheck = logAccepted
	case raftpb.MsgApp:
		p.logCheck = logUnchecked
		if msg.GetIndex() > p.writer.lastIndex {
			p.logCheck = logSuspect
		}
	}
}
