package integrity

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/format"
)

// ErrDiffers is what a member fails with when a majority has another state than it has itself, as of the same entry: a fault of its memory, its disk or this code. What it says can't be
// trusted.
var ErrDiffers = errors.New("the state of this member is corrupt")

// HashCheck have the members compare their states, all the time. Members that have applied the same entries have the same state hash (statemachine.Machine.StateHash), which costs nothing
// to know. Every member keeps the hashes of the last entries that it has applied. They are not in the log, as that would wake the disks of a cluster at rest.
//
// Now and then the leader asks all others for the hash at one entry. Who has not come to that entry answers when it does. The hash that a majority of the voters has is right. For each
// member that has another one the leader raises the alarm for corruption, and tells that member. It may be the leader itself. Whoever is told looks at its own hash once more, and ends. Its data stays.
//
// Where all voters have answered and no hash has a majority, as with two members, nobody knows who is right. Then the alarm names nobody, and the whole cluster refuses to change anything, as
// etcd's does.
//
// With Config.CompareHistory the leader also compares what the members remember of their last compactions (pointHashes). That takes a walk over all that is stored, so it also finds older versions that
// differ, and what has gone bad in memory since it was stored.
//
// Before the cluster's format version is Comparison, there may be members who don't know these messages, and an alarm would stop everybody. So nothing is compared.
type HashCheck struct {
	env   *core.Env
	ports *Ports
	core.NopTask
	// propose is proposals.ProposeInTerm: an entry of the present term, or none.
	propose func(request *pb.InternalRaftRequest, done func(core.Applied, error))

	points *CompactionHashes

	// past are the state hashes of the last entries applied here, each at its index modulo their number.
	past [HashRingSize]core.StateMark
	// asker wants to know the hash at the entry awaited, which is not applied here yet; 0: nobody.
	asker   port.MemberID
	awaited uint64

	// round is what this leader asks for now; nil: nothing. next is when the next one begins, and level the last entry at which all members were found equal.
	round *comparison
	next  port.Instant
	level uint64
	// nextPoint and levelPoint are the same for the history: levelPoint is a revision.
	nextPoint  port.Instant
	levelPoint uint64
	// proposing: an alarm is on its way into the log.
	proposing bool
}

// NewHashCheck returns the task that compares the members' hashes.
func NewHashCheck(c *core.Env, ports *Ports, p core.Proposer, points *CompactionHashes) *HashCheck {
	return &HashCheck{env: c, ports: ports, propose: p.ProposeInTerm, points: points}
}

// Invalidate causes another comparison even if no entry was applied since the last one.
func (c *HashCheck) Invalidate() { c.level = 0 }

// comparison is one round of questions.
type comparison struct {
	// point says that this is about the history: index is a revision to which it was compacted then.
	point       bool
	index       uint64
	begun, sent port.Instant
	// said are the hashes at that entry. Looked up, never ranged over.
	said map[uint64]uint64
	// without have answered that they don't know theirs any more, and accused are known to have a wrong one. Looked up, never ranged over.
	without, accused map[uint64]bool
}

const (
	// HashRingSize is how many hashes a member remembers: enough for as long as a question takes to come.
	HashRingSize = 1024
	// comparisonIntervals is after how many intervals a leader waits no more for a member that has not come to the entry in question.
	comparisonIntervals = 10
)

// What a message about hashes says.
const (
	hashAsked   byte = iota // what is your hash at this entry?
	hashIs                  // it is this one
	hashUnknown             // I don't have it any more
	hashRight               // a majority has this one, and yours is another

	// ofPoint is added to each of these where the index is a revision to which the history was compacted. Builds that do not know it don't answer.
	ofPoint = 1 << 7
)

// hashWord is a message about the state hash at an entry.
type hashWord struct {
	what        byte
	index, hash uint64
}

const hashWordBytes = 1 + 1 + 2*8

func (w hashWord) encode() []byte {
	b := append(make([]byte, 0, hashWordBytes), wire.KindHash, w.what)
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, w.index), w.hash)
}

func decodeHashWord(b []byte) (hashWord, error) {
	if len(b) < hashWordBytes {
		return hashWord{}, wire.ErrShortMessage
	}
	return hashWord{what: b[1], index: binary.LittleEndian.Uint64(b[2:]), hash: binary.LittleEndian.Uint64(b[10:])}, nil
}

// Record remembers the state hash at the entry that was just applied, or at which the state begins.
func (c *HashCheck) Record(m core.StateMark) {
	c.past[m.Index%HashRingSize] = m
	if c.asker != 0 && m.Index >= c.awaited {
		c.answer(c.asker, c.awaited)
	}
}

// at returns the state hash that this member had at an entry, if it still knows it.
func (c *HashCheck) at(index uint64) (hash uint64, known bool) {
	m := c.past[index%HashRingSize]
	return m.Hash, index > 0 && m.Index == index
}

// Receive takes a message about hashes.
func (c *HashCheck) Receive(from port.MemberID, payload []byte) error {
	w, err := decodeHashWord(payload)
	if err != nil {
		return err
	}
	switch w.what {
	case hashAsked:
		if applied, _ := c.env.Machine().Applied(); applied < w.index {
			c.asker, c.awaited = from, w.index
			return nil
		}
		c.answer(from, w.index)
	case hashAsked | ofPoint:
		c.answerPoint(from, w.index)
	case hashIs, hashUnknown, hashIs | ofPoint, hashUnknown | ofPoint:
		c.hear(uint64(from), w)
	case hashRight:
		if hash, known := c.at(w.index); known && hash != w.hash {
			c.giveUp(false, w.index, hash, w.hash)
		}
	case hashRight | ofPoint:
		if hash, known := c.points.at(w.index); known && hash != w.hash {
			c.giveUp(true, w.index, hash, w.hash)
		}
	}
	return nil
}

// answerPoint says what this member remembers of a compaction. While it may yet come to know, it is silent, and is asked again.
func (c *HashCheck) answerPoint(to port.MemberID, revision uint64) {
	w := hashWord{what: hashUnknown | ofPoint, index: revision}
	if hash, known := c.points.at(revision); known {
		w.what, w.hash = hashIs|ofPoint, hash
	} else if c.points.hashing || c.env.Machine().CompactRevision() < int64(revision) {
		return
	}
	c.ports.Network.Send(to, port.Urgent, w.encode())
}

func (c *HashCheck) answer(to port.MemberID, index uint64) {
	c.asker = 0
	w := hashWord{what: hashUnknown, index: index}
	if hash, known := c.at(index); known {
		w.what, w.hash = hashIs, hash
	}
	c.ports.Network.Send(to, port.Urgent, w.encode())
}

// giveUp ends a member whose state is not what it should be.
func (c *HashCheck) giveUp(point bool, index, own, right uint64) {
	c.env.Halt(fmt.Errorf("%w: at %s %d its hash is %016x, and a majority of the members has %016x", ErrDiffers, placeWord(point), index, own, right))
}

// placeWord says what an index counts.
func placeWord(point bool) string {
	if point {
		return "revision"
	}
	return "entry"
}

// BeginTerm forgets what was asked for as leader of another term.
func (c *HashCheck) BeginTerm(uint64) { c.round, c.proposing = nil, false }

// Tick has the leader ask, and ask again.
func (c *HashCheck) Tick(now port.Instant) {
	if c.next == 0 {
		c.next = now.Add(c.env.Config().CompareInterval)
	}
	if !c.env.IsLeader() || c.env.Stopping() || c.env.Err() != nil || !c.env.AppliedOwnTerm() || c.env.Machine().Format() < format.Comparison {
		return
	}
	c.clear()
	r := c.round
	if r == nil {
		if now >= c.next {
			c.ask(now)
		}
		if c.round == nil && c.env.Config().CompareHistory > 0 && now >= c.nextPoint {
			c.askPoint(now)
		}
		return
	}
	if now.Sub(r.sent) >= c.env.ElectionTimeout() {
		c.send(now)
	}
	c.judge() // somebody who has not answered may have gone
}

// ask begins a round, unless nothing has happened since all were found equal.
func (c *HashCheck) ask(now port.Instant) {
	index, _ := c.env.Machine().Applied()
	if index == c.level {
		return
	}
	c.compare(now, false, index, c.env.Machine().StateHash())
}

// askPoint begins a round about the last compaction that this member remembers, unless all were found equal there.
func (c *HashCheck) askPoint(now port.Instant) {
	if len(c.points.known) == 0 {
		return
	}
	revision := uint64(c.points.known[len(c.points.known)-1].Revision)
	if revision != c.levelPoint {
		own, _ := c.points.at(revision)
		c.compare(now, true, revision, own)
	}
}

// compare begins a round.
func (c *HashCheck) compare(now port.Instant, point bool, index, own uint64) {
	c.round = &comparison{point: point, index: index, begun: now, said: map[uint64]uint64{uint64(c.env.ID()): own}, without: map[uint64]bool{}, accused: map[uint64]bool{}}
	c.send(now)
	c.judge()
}

// word is a message of a round.
func (r *comparison) word(what byte, hash uint64) hashWord {
	if r.point {
		what |= ofPoint
	}
	return hashWord{what: what, index: r.index, hash: hash}
}

// send asks those who have not answered.
func (c *HashCheck) send(now port.Instant) {
	c.round.sent = now
	for _, id := range c.everybody() {
		if _, said := c.round.said[id]; !said && !c.round.without[id] {
			c.ports.Network.Send(port.MemberID(id), port.Urgent, c.round.word(hashAsked, 0).encode())
		}
	}
}

// everybody are the members of the configuration, voters first.
func (c *HashCheck) everybody() []uint64 {
	return slices.Concat(c.env.ConfState().GetVoters(), c.env.ConfState().GetLearners())
}

// hear takes an answer.
func (c *HashCheck) hear(from uint64, w hashWord) {
	r := c.round
	if r == nil || r.index != w.index || r.point != (w.what&ofPoint != 0) || !slices.Contains(c.everybody(), from) {
		return // late
	}
	if w.what&^ofPoint == hashIs {
		r.said[from] = w.hash
	} else {
		r.without[from] = true
	}
	c.judge()
}

var (
	markDiffers   = mark.Rare("a member's state is found to differ from that of the majority")
	markUndecided = mark.Staged("the members' states differ, and no majority says which is right")
)

// judge looks at what was answered so far.
func (c *HashCheck) judge() {
	r, all := c.round, c.everybody()
	right, decided := c.majority()
	equal, waiting := 0, false
	for _, id := range all {
		hash, said := r.said[id]
		switch {
		case !said:
			waiting = waiting || !r.without[id] && c.ports.Network.ConnectedFor(port.MemberID(id)) > 0
		case decided && hash == right:
			equal++
		case decided && !r.accused[id]:
			r.accused[id] = true
			if c.accuse(id, hash, right); c.env.Err() != nil {
				return
			}
		}
	}
	switch {
	case equal < len(all):
	case r.point:
		c.levelPoint = r.index
	default:
		c.level = r.index
	}
	patience := comparisonIntervals * c.env.Config().CompareInterval
	if r.point {
		patience = c.env.Config().CompareInterval // it is asked about again
	}
	if now := c.env.Now(); !waiting || now.Sub(r.begun) >= patience+c.env.ElectionTimeout() {
		if !decided {
			c.undecided()
		}
		if c.round = nil; r.point {
			c.nextPoint = now.Add(c.env.Config().CompareHistory)
		} else {
			c.next = now.Add(c.env.Config().CompareInterval)
		}
	}
}

// undecided looks at a round that has found no majority. That is nothing as long as some voters have not answered, unless the others differ already.
func (c *HashCheck) undecided() {
	r, voters := c.round, c.env.ConfState().GetVoters()
	answers, differ := 0, false
	for _, id := range voters {
		if hash, said := r.said[id]; said {
			answers++
			differ = differ || hash != r.said[uint64(c.env.ID())]
		}
	}
	switch {
	case !differ:
	case answers < len(voters):
		c.env.Log(port.Error, "state hashes of members differ, and the members needed for a "+
			"majority are not responding: start them",
			"index", r.index, "answers", answers, "voters", len(voters))
	default:
		markUndecided.Hit()
		c.env.Log(port.Error, "state hashes of members differ, and no majority agrees: the "+
			"cluster rejects writes. Remove the members that you trust least, then clear the "+
			"alarm (`detcdctl alarm disarm`). See docs/corruption.md#no-majority",
			"index", r.index, "voters", len(voters))
		c.raise(0, func() {})
	}
}

// majority returns the hash that more than half of all voters have.
func (c *HashCheck) majority() (right uint64, decided bool) {
	voters := c.env.ConfState().GetVoters()
	for _, one := range voters {
		hash, said := c.round.said[one]
		have := 0
		for _, id := range voters {
			if other, there := c.round.said[id]; there && other == hash {
				have++
			}
		}
		if said && 2*have > len(voters) {
			return hash, true
		}
	}
	return 0, false
}

// accuse names a member whose state is not that of the majority, and has it end.
func (c *HashCheck) accuse(id, hash, right uint64) {
	markDiffers.Hit()
	r := c.round
	c.env.Log(port.Error, "a member's state hash differs from the majority's; that member will "+
		"exit and must be replaced", "member", port.MemberID(id),
		placeWord(r.point), r.index, "hash", fmt.Sprintf("%016x", hash), "right-hash", fmt.Sprintf("%016x", right))
	if id != uint64(c.env.ID()) {
		c.ports.Network.Send(port.MemberID(id), port.Urgent, r.word(hashRight, right).encode())
		c.raise(id, func() {})
		return
	}
	c.raise(id, func() { c.giveUp(r.point, r.index, hash, right) })
}

// raise raises the alarm for a member; 0: for all. done is called when that is so, or has failed.
func (c *HashCheck) raise(id uint64, done func()) {
	if c.env.Machine().Corrupt(id) {
		done()
		return
	}
	c.alarm(pb.AlarmRequest_ACTIVATE, id, done)
}

func (c *HashCheck) alarm(action pb.AlarmRequest_AlarmAction, id uint64, done func()) {
	c.propose(&pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: action, MemberID: id, Alarm: pb.AlarmType_CORRUPT}}, func(core.Applied, error) { done() })
}

var markAlarmOutlived = mark.Staged("the alarm for corruption ends, as the member that it names was replaced")

// clear ends the alarms for members that are none any more.
func (c *HashCheck) clear() {
	if c.proposing {
		return
	}
	for _, id := range c.env.Machine().CorruptMembers() {
		if id != 0 && c.env.Machine().Removed(id) {
			markAlarmOutlived.Hit()
			c.proposing = true
			c.alarm(pb.AlarmRequest_DEACTIVATE, id, func() { c.proposing = false })
			return
		}
	}
}
